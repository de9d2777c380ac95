//! The query parameters that choose the consistency level of a read.

use quorate::parts::ReadLevel;
use quorate::state::Revision;
use serde::Deserialize;

use crate::app::App;
use crate::http::problem::Problem;

/// The parameters that only some read levels accept.
#[derive(Debug)]
pub(super) struct Freshness {
    pub(super) max_age_ms: Option<u64>,
    pub(super) max_entries: Option<u64>,
    pub(super) session: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Consistency {
    #[default]
    Linearizable,
    Local,
    Lease,
    Bounded,
    Session,
    Dirty,
}

impl Consistency {
    pub(super) fn level(
        self,
        app: &App,
        Freshness { max_age_ms, max_entries, session }: Freshness,
    ) -> Result<ReadLevel, Problem> {
        let invalid = |detail: &str| Err(Problem::bad_request(app, detail));
        if max_entries.is_some() && self != Self::Bounded {
            return invalid("`max_entries` requires `consistency=bounded`");
        }
        match (self, max_age_ms, session) {
            (Self::Bounded, Some(max_age_ms), None) => {
                Ok(ReadLevel::Bounded { max_age_ms, max_entries: max_entries.unwrap_or(0) })
            }
            (Self::Session, None, Some(seen)) => Ok(ReadLevel::Session { seen: Revision(seen) }),
            (Self::Bounded, ..) => {
                invalid("`consistency=bounded` takes `max_age_ms`, and no `session`")
            }
            (Self::Session, ..) => invalid(
                "`consistency=session` takes `session`, the highest `meta.revision` that you have \
                 received, and no `max_age_ms`",
            ),
            (_, Some(_), _) => invalid("`max_age_ms` requires `consistency=bounded`"),
            (_, _, Some(_)) => invalid("`session` requires `consistency=session`"),
            (Self::Linearizable, ..) => Ok(ReadLevel::Linearizable),
            (Self::Local, ..) => Ok(ReadLevel::Local),
            (Self::Lease, ..) => Ok(ReadLevel::Lease),
            (Self::Dirty, ..) => Ok(ReadLevel::Dirty),
        }
    }
}
