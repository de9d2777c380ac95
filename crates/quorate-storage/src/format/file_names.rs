//! File names in a data directory. Numbers are hexadecimal with 16 digits, so names sort by number.

use quorate_core::LogId;

/// The kind and number of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Name {
    /// A segment of the journal, by generation. Its head was durable before the file got this name.
    Segment(u64),
    /// A file for a future segment. Its content is ignored.
    Spare(u64),
    /// The first segment of a new journal, while the old journal is being put aside.
    Fresh(u64),
    /// The first segment of a journal that begins with a backup, until the backup is restored.
    Restoring(u64),
    /// A complete snapshot, by the index of its last entry.
    Snapshot(u64),
    /// A snapshot that is being written.
    Unfinished(u64),
    /// Rolled-back entries, by the term and index that name them.
    Rejected(LogId),
    /// Rolled-back entries that are being written.
    Rejecting(LogId),
}

impl Name {
    pub(crate) fn text(self) -> String {
        match self {
            Self::Segment(generation) => format!("journal-{generation:016x}"),
            Self::Spare(number) => format!("spare-{number:016x}"),
            Self::Fresh(generation) => format!("fresh-{generation:016x}"),
            Self::Restoring(generation) => format!("restoring-{generation:016x}"),
            Self::Snapshot(index) => format!("snapshot-{index:016x}"),
            Self::Unfinished(index) => format!("snapshot-{index:016x}.tmp"),
            Self::Rejected(at) => format!("rejected-{:016x}-{:016x}", at.term.0, at.index.0),
            Self::Rejecting(at) => format!("{}.tmp", Self::Rejected(at).text()),
        }
    }

    /// `None` for a file that does not belong to the journal.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (kind, number) = text.split_once('-')?;
        let (number, unfinished) = match number.strip_suffix(".tmp") {
            Some(number) => (number, true),
            None => (number, false),
        };
        if kind == "rejected" {
            let (term, index) = number.split_once('-')?;
            let hex = |text| u64::from_str_radix(text, 16).ok();
            let at = LogId::new(hex(term)?, hex(index)?);
            let name = if unfinished { Self::Rejecting(at) } else { Self::Rejected(at) };
            return (name.text() == text).then_some(name);
        }
        let name = match (kind, u64::from_str_radix(number, 16).ok()?, unfinished) {
            ("journal", generation, false) => Self::Segment(generation),
            ("spare", number, false) => Self::Spare(number),
            ("fresh", generation, false) => Self::Fresh(generation),
            ("restoring", generation, false) => Self::Restoring(generation),
            ("snapshot", index, false) => Self::Snapshot(index),
            ("snapshot", index, true) => Self::Unfinished(index),
            _ => return None,
        };
        // Only our own spelling is accepted. Otherwise two files could claim the same number.
        (name.text() == text).then_some(name)
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::LogId;

    use super::Name;

    #[test]
    fn names_are_read_as_they_are_written() {
        let numbered = [Name::Segment(1), Name::Spare(2), Name::Snapshot(255), Name::Unfinished(9)];
        let at = LogId::new(3, 77);
        let others = [Name::Rejected(at), Name::Rejecting(at), Name::Fresh(5), Name::Restoring(1)];
        for name in numbered.into_iter().chain(others) {
            assert_eq!(Name::parse(&name.text()), Some(name));
        }
        for foreign in ["lock", "journal-1", "journal-000000000000000G", "notes-0000000000000001"] {
            assert_eq!(Name::parse(foreign), None);
        }
        assert_eq!(Name::parse("rejected-0000000000000001"), None);
    }
}
