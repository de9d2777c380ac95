//! Operations with an unknown outcome: which of them can matter in a state.

use crate::model::Model;
use crate::partition::{Class, Partition};
use std::collections::BTreeMap;

/// Finds the operations with an unknown outcome that are worth trying in a state. Equal operations
/// form a class.
///
/// A key with many writes can have thousands of such operations. They are therefore indexed by the
/// state in which they have an effect, and their relevance is computed only on demand.
pub(crate) struct UnknownOperations<S> {
    /// Classes that may have an effect in any state, and classes that have an effect in one state
    /// only.
    anywhere: Vec<u32>,
    at: BTreeMap<S, Vec<u32>>,
    /// For each class, the classes that it may affect, computed on demand.
    feeds: Vec<Option<Box<[u32]>>>,
    /// For each class, the number of the last query that included it, and the answer.
    asked: Vec<(u64, bool)>,
    question: u64,
}

impl<S: Ord> UnknownOperations<S> {
    pub(crate) fn new<M: Model<State = S>>(model: &M, classes: &[Class<M::Input>]) -> Self {
        let mut anywhere = Vec::new();
        let mut at: BTreeMap<S, Vec<u32>> = BTreeMap::new();
        for (number, class) in (0..).zip(classes) {
            match model.needs(&class.input, None) {
                Some(state) => at.entry(state).or_default().push(number),
                None => anywhere.push(number),
            }
        }
        let feeds = vec![None; classes.len()];
        Self { anywhere, at, feeds, asked: vec![(0, false); classes.len()], question: 0 }
    }

    /// How many classes may have an effect in `state`.
    pub(crate) fn count(&self, state: &S) -> usize {
        self.at.get(state).map_or(0, Vec::len) + self.anywhere.len()
    }

    /// The class at `index`. Classes with an effect only in `state` come first.
    pub(crate) fn class(&self, state: &S, index: usize) -> u32 {
        let here = self.at.get(state).map_or(&[][..], Vec::as_slice);
        here.get(index).copied().unwrap_or_else(|| self.anywhere[index - here.len()])
    }

    /// Starts a new query: the next calls of [`matters`](Self::matters) are about other operations.
    pub(crate) const fn ask(&mut self) {
        self.question += 1;
    }

    /// Whether `class` may affect one of the completed operations `ahead`, directly or through
    /// other operations with an unknown outcome.
    pub(crate) fn matters<M: Model<State = S>>(
        &mut self,
        model: &M,
        partition: &Partition<M>,
        class: u32,
        ahead: &[u32],
    ) -> bool {
        let mut rest = vec![class];
        let mut visited: Vec<u32> = Vec::new();
        while let Some(class) = rest.pop() {
            let asked = &mut self.asked[class as usize];
            if asked.0 == self.question && !asked.1 {
                continue;
            }
            let input = &partition.classes[class as usize].input;
            let helps = |&op: &u32| {
                let (next, output) = &partition.calls[op as usize];
                model.may_matter(input, next, output.as_ref())
            };
            if *asked == (self.question, true) || ahead.iter().any(helps) {
                // The classes visited on the way may or may not be relevant, so their answers are
                // discarded.
                for class in visited {
                    self.asked[class as usize].0 = 0;
                }
                self.asked[class as usize] = (self.question, true);
                return true;
            }
            *asked = (self.question, false);
            visited.push(class);
            rest.extend(self.feeds(model, partition, class));
        }
        false
    }

    fn feeds<M: Model<State = S>>(
        &mut self,
        model: &M,
        partition: &Partition<M>,
        class: u32,
    ) -> &[u32] {
        self.feeds[class as usize].get_or_insert_with(|| {
            let input = &partition.classes[class as usize].input;
            (0..)
                .zip(&partition.classes)
                .filter(|(_, other)| model.may_matter(input, &other.input, None))
                .map(|(other, _)| other)
                .collect()
        })
    }
}
