//! The validity period of a certificate, and when to warn that it expires.

use std::time::Duration;

/// The validity period of a certificate. Both ends are measured from the Unix epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Validity {
    /// The first moment.
    pub from: Duration,
    /// The last moment.
    pub until: Duration,
}

impl Validity {
    /// Whether less than a tenth of the period is left, or less than 14 days of a long one. Tools that renew
    /// certificates begin earlier: cert-manager and certbot when a third is left, kubelet at a tenth at the
    /// latest.
    #[must_use]
    pub fn ends_soon(&self, now: Duration) -> bool {
        let notice = self.until.saturating_sub(self.from) / 10;
        now.saturating_add(notice.min(NOTICE_MAX)) > self.until
    }
}

/// Enough time for a manual renewal.
const NOTICE_MAX: Duration = Duration::from_secs(14 * 24 * 60 * 60);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_notice_depends_on_the_whole_time() {
        let hours = |hours: u64| Duration::from_secs(hours * 3_600);
        let ends_soon = |whole: u64, left: u64| {
            let certificate = Validity { from: hours(100), until: hours(100 + whole) };
            certificate.ends_soon(hours(100 + whole - left))
        };
        assert!(!ends_soon(24, 3) && ends_soon(24, 2), "a day");
        assert!(!ends_soon(90 * 24, 10 * 24) && ends_soon(90 * 24, 8 * 24), "90 days");
        assert!(!ends_soon(3_650 * 24, 15 * 24) && ends_soon(3_650 * 24, 13 * 24), "ten years");
        let over = Validity { from: hours(1), until: hours(2) };
        assert!(over.ends_soon(hours(3)));
    }
}
