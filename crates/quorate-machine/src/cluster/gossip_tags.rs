//! [`OwnTags`]: decides which of a node's tags get the little room that gossip has.

use std::collections::BTreeMap;

use quorate_membership::Tags;

/// The tags that a node wants to publish.
#[derive(Debug)]
pub(crate) struct OwnTags {
    /// Those from the start and those of the protocols. Other nodes act on them.
    essential: Tags,
    /// Those that the driver has added, which are mostly warnings.
    optional: BTreeMap<String, String>,
}

impl OwnTags {
    pub(crate) const fn new(essential: Tags) -> Self {
        Self { essential, optional: BTreeMap::new() }
    }

    pub(crate) const fn essential(&self) -> &Tags {
        &self.essential
    }

    pub(crate) fn get(&self, name: &str) -> Option<&String> {
        self.optional.get(name).or_else(|| self.essential.extra.get(name))
    }

    /// Changes the essential tags, unless even they alone would not fit. Returns whether it did.
    pub(crate) fn change(&mut self, change: impl FnOnce(&mut Tags)) -> bool {
        let mut changed = self.essential.clone();
        change(&mut changed);
        let fits = changed.validate().is_ok();
        if fits {
            self.essential = changed;
        }
        fits
    }

    /// Sets or removes a tag of the driver. It replaces a tag from the start with the same name.
    pub(crate) fn set_optional(&mut self, name: String, value: Option<String>) {
        match value {
            Some(value) => {
                self.optional.insert(name, value);
            }
            None => {
                self.optional.remove(&name);
                self.essential.extra.remove(&name);
            }
        }
    }

    /// The essential tags, and as many optional ones as fit.
    pub(crate) fn published(&self) -> Tags {
        let mut optional: Vec<_> = self.optional.iter().collect();
        optional.sort_by_key(|(name, value)| name.len() + value.len());
        let mut tags = self.essential.clone();
        for (name, value) in optional {
            let mut more = tags.clone();
            more.extra.insert(name.clone(), value.clone());
            if more.validate().is_ok() {
                tags = more;
            }
        }
        tags
    }
}

/// The tag of a node that has yet to copy multi-master data. Its value is the number of writes, or 0 if the node is
/// empty and doesn't know yet whether there are any.
pub const COPYING: &str = "copying";

/// The value of the tag [`COPYING`].
#[must_use]
pub fn left_to_copy(tags: &Tags) -> Option<u64> {
    tags.extra.get(COPYING)?.parse().ok()
}
