//! Operations with an effect that no response reveals.

use crate::model::Model;
use crate::partition::Partition;
use crate::required_states::RequiredStates;
use std::collections::BTreeMap;

/// For each completed operation: whether no response reveals its effect, such as a write of a value
/// that no operation read or compared.
///
/// This holds if the operation cannot affect any other. That comparison is `O(operations)`, so it
/// is made only for inputs that produce a state which no operation requires. A register has one or
/// two such inputs.
pub(crate) fn unobserved<M: Model>(
    model: &M,
    partition: &Partition<M>,
    required_states: &RequiredStates<M::State>,
) -> Vec<bool> {
    let mut known: BTreeMap<&M::Input, bool> = BTreeMap::new();
    let calls = partition.calls.iter().zip(&partition.reads);
    calls
        .map(|((input, output), reads)| {
            let output = output.as_ref();
            !reads
                && model.needs(input, output).is_none()
                && model
                    .leaves(input, output)
                    .is_some_and(|state| !required_states.is_needed(&state))
                && *known.entry(input).or_insert_with(|| !matters(model, partition, input))
        })
        .collect()
}

fn matters<M: Model>(model: &M, partition: &Partition<M>, earlier: &M::Input) -> bool {
    let known = partition.calls.iter().map(|(input, output)| (input, output.as_ref()));
    let unknown = partition.classes.iter().map(|class| (&class.input, None));
    known.chain(unknown).any(|(input, output)| model.may_matter(earlier, input, output))
}
