//! The limits on the size of request bodies and on the deadline of a request.

use std::time::Duration;

/// The largest request body, in bytes. It leaves room for JSON around a value of the largest size.
pub(crate) const BODY_MAX: usize = 4 << 20;

/// The default deadline of a request, and the longest deadline that a client may set.
pub(crate) const DEADLINE: Duration = Duration::from_secs(5);
pub(crate) const DEADLINE_MAX: Duration = Duration::from_secs(60);
