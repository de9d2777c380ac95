//! Finds the stored fields that a type ignores.
//!
//! A field that the type doesn't write back is only a candidate: the type may still read it, through `alias` or
//! `skip_serializing`, or as another spelling of a map's key. So the type is asked, by decoding a *probe* in which the
//! candidates are nonsense.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use quorate_kv::internal::Digest;

use super::RoundTrip;
use super::json::{Json, Outline, Position};

/// The unknown fields of `stored`, which the type writes back as `written`.
///
/// # Errors
///
/// A field for which that cannot be determined.
pub(super) fn unknown_fields<'a>(
    stored: &'a Json<'a>,
    written: &'a Json<'a>,
    round_trip: RoundTrip<'a>,
) -> Result<BTreeSet<Position>, Position> {
    let mut unknown = BTreeSet::new();
    let mut candidates = Candidates::default();
    candidates.compare(stored, written);
    if candidates.0.is_empty() {
        return Ok(unknown);
    }
    let probes = Probes { stored: stored.text(), round_trip, written };
    while !candidates.0.is_empty() {
        let groups: Vec<Group<'_>> = std::mem::take(&mut candidates.0).into_values().collect();
        let are_all_ignored = probes.are_ignored(&groups);
        if !are_all_ignored && groups.len() > PROBED_GROUPS_MAX {
            return Err(groups[0][0].field.position());
        }
        for group in groups.chunks(1) {
            let members = &group[0];
            if are_all_ignored || (groups.len() > 1 && probes.are_ignored(group)) {
                unknown.extend(members.iter().map(|candidate| candidate.field.position()));
            } else if let Some(doubtful) = members.iter().find(|it| it.may_be_written) {
                return Err(doubtful.field.position());
            } else if probes.may_hold_structs(group) {
                candidates.look_inside(members);
            }
        }
    }
    Ok(unknown)
}

/// Each probe decodes the whole value, so without a limit the time would be quadratic.
const PROBED_GROUPS_MAX: usize = 64;

struct Candidate<'a> {
    field: &'a Json<'a>,
    parent: &'a Json<'a>,
    /// What the type has written for `parent`, if that is known.
    written_parent: Option<&'a Json<'a>>,
    /// The type writes this field for only some elements of an array, and nothing shows for which.
    may_be_written: bool,
}

/// Candidates with the same name, at the same depth, in structs with the same fields. They are probed together.
type Group<'a> = Vec<Candidate<'a>>;

/// The groups, by the shape of their structs and the name of their field.
#[derive(Default)]
struct Candidates<'a>(BTreeMap<(u64, &'a str), Group<'a>>);

impl<'a> Candidates<'a> {
    /// Adds the fields of `stored` that `written` lacks.
    fn compare(&mut self, stored: &'a Json<'a>, written: &'a Json<'a>) {
        if stored.text() == written.text() || !stored.may_have_fields() {
            return;
        }
        if stored.is_object() && written.is_object() {
            self.compare_objects(stored, written);
        } else if written.lines_up_with(stored, &|_| false) {
            for (stored, written) in stored.parts().iter().zip(written.parts()) {
                self.compare(stored, written);
            }
        } else {
            self.compare_outlines(stored, 0, &stored.outline(), &written.outline());
        }
    }

    fn compare_objects(&mut self, parent: &'a Json<'a>, written: &'a Json<'a>) {
        let shape = LazyCell::new(|| shape(&[parent, written]));
        let written_parent = Some(written);
        for (index, field) in parent.parts().iter().enumerate() {
            // A large map usually has the same keys in both versions, which saves the search.
            let in_place = written.parts().get(index).filter(|it| it.name() == field.name());
            match in_place.or_else(|| written.field(field.name())) {
                Some(written) => self.compare(field, written),
                None => self.add(
                    *shape,
                    Candidate { field, parent, written_parent, may_be_written: false },
                ),
            }
        }
    }

    /// For parts that cannot be paired: adds the fields whose path is written less often than it is stored.
    fn compare_outlines(
        &mut self,
        parent: &'a Json<'a>,
        path: u64,
        stored: &Outline,
        written: &Outline,
    ) {
        if !parent.may_have_fields() {
            return;
        }
        let shape = LazyCell::new(|| shape(&[parent]));
        for field in parent.parts() {
            let path = field.path_below(path);
            if parent.is_object() && written.get(&path) < stored.get(&path) {
                let may_be_written = written.contains_key(&path);
                self.add(*shape, Candidate { field, parent, written_parent: None, may_be_written });
            } else {
                self.compare_outlines(field, path, stored, written);
            }
        }
    }

    /// Adds the candidates within fields that the type reads, and may write under another name.
    fn look_inside(&mut self, group: &Group<'a>) {
        for Candidate { field, parent, written_parent, .. } in group {
            let mut written = Outline::new();
            for sibling in written_parent.iter().flat_map(|it| it.parts()) {
                if parent.field(sibling.name()).is_none() {
                    sibling.add_to_outline(0, &mut written);
                }
            }
            self.compare_outlines(field, 0, &field.outline(), &written);
        }
    }

    fn add(&mut self, shape: u64, candidate: Candidate<'a>) {
        self.0.entry((shape, candidate.field.name())).or_default().push(candidate);
    }
}

/// A hash of the depth and the field names of a struct, in each of its `versions`.
fn shape(versions: &[&Json<'_>]) -> u64 {
    let mut digest = Digest::new("shape");
    for version in versions {
        digest = digest.word(version.depth() as u64);
        for field in version.parts() {
            digest = digest.bytes(field.name().as_bytes());
        }
    }
    digest.finish()
}

struct Probes<'a> {
    stored: &'a str,
    written: &'a Json<'a>,
    round_trip: RoundTrip<'a>,
}

impl Probes<'_> {
    /// Writes each field twice. A struct rejects a duplicate of any field that it reads, and a map rejects one of the
    /// values or takes the last.
    fn are_ignored(&self, groups: &[Group<'_>]) -> bool {
        self.goes_unnoticed(groups, |field| format!("true,{}", field.with_value(r#"{"?":0}"#)))
    }

    /// A field that accepts any value, such as one of the type `IgnoredAny`, is dropped on purpose with all its contents.
    fn may_hold_structs(&self, groups: &[Group<'_>]) -> bool {
        groups.iter().flatten().any(|candidate| candidate.field.may_have_fields())
            && !self.goes_unnoticed(groups, |_| "true".to_owned())
    }

    fn goes_unnoticed(&self, groups: &[Group<'_>], nonsense: fn(&Json<'_>) -> String) -> bool {
        let mut fields: Vec<_> = groups.iter().flatten().map(|candidate| candidate.field).collect();
        fields.sort_by_key(|field| field.position());
        let mut probe = String::new();
        let mut copied = 0;
        for field in fields {
            probe += &self.stored[copied..field.position()];
            probe += &nonsense(field);
            copied = field.span().end;
        }
        probe += &self.stored[copied..];
        (self.round_trip)(&probe).is_some_and(|found| found == self.written.structure())
    }
}
