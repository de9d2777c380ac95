//! Takes over the folders of release 0.1.3, where users wrote their options into each machine's `quorate.toml`.
//!
//! Those options move to `options.toml`. Each folder keeps its old files in [`PREVIOUS`], so that `install.sh` can tell
//! whether the installed ones have edits that the folder never had.

use super::checksum::{checksum, is_unedited};
use super::configuration::{check_free, generated};
use super::directory::{Directory, Kind, OPTIONS, PREVIOUS};
use super::options::{Options, Settings, parse_settings};
use super::record::{Machine, Record};
use crate::exit::CommandError;

/// Only such a folder has this file.
const SEEDS: &str = "seeds.env";

/// The checksums of the units as that release wrote them.
const UNITS: [(&str, &str); 3] = [
    ("quorated.service", "9a9b8e9108d002e2"),
    ("quorate-backup.service", "b0d051226cc856bd"),
    ("quorate-backup.timer", "3dd897d586657449"),
];

/// `seeds.env` overrode these.
const OVERRIDDEN: [&str; 3] = ["cluster.seeds", "cluster.join", "cluster.min_nodes"];

/// Does nothing unless `directory` has such folders. `record` is the stored one.
pub(super) fn take_over(record: &Record, directory: &mut Directory) -> Result<(), CommandError> {
    let mut found = Vec::new();
    for machine in &record.machines {
        if directory.read(&machine.file(SEEDS))?.is_some() {
            found.push((machine, take_folder(record, machine, directory)?));
        }
    }
    if found.is_empty() {
        return Ok(());
    }
    if let Some(options) = directory.parse(OPTIONS, Options::parse)? {
        return check_complete(&options, &found, directory);
    }
    directory.put(OPTIONS, Kind::Secret, Options::of_machines(&found).to_text());
    if found.iter().any(|(_, settings)| !settings.is_empty()) {
        let options = directory.path().join(OPTIONS);
        let options = options.display();
        directory.note(format!("Moved your options from each quorate.toml to {options}. The old files and their comments are in each folder's {PREVIOUS}."));
    }
    Ok(())
}

/// Keeps the old files of a folder, and returns the user's options.
fn take_folder(
    record: &Record,
    machine: &Machine,
    directory: &mut Directory,
) -> Result<Settings, CommandError> {
    let previous = |name| machine.file(&format!("{PREVIOUS}/{name}"));
    for name in ["quorate.toml", "operator.env", "backup.env", "ca.pem", "node.pem"] {
        // An interrupted command may have replaced it already.
        if directory.read(&previous(name))?.is_none()
            && let Some(text) = directory.read(&machine.file(name))?
        {
            directory.put(&previous(name), Kind::Secret, text);
        }
    }
    for (name, original) in UNITS {
        let text = directory.read(&machine.file(name))?;
        if let Some(text) = text.filter(|text| checksum(text) == original) {
            directory.put(&previous(name), Kind::Public, text);
        }
    }
    directory.delete(&machine.file(SEEDS));
    let file = machine.file("quorate.toml");
    let is_replaced = directory.read(&file)?.is_some_and(|text| is_unedited(&text));
    let file = if is_replaced { previous("quorate.toml") } else { file };
    let mut generated = generated(record, machine);
    // That release bound a machine with a host name only to IPv4, which was not the user's choice.
    if machine.address.ip().is_none() {
        generated
            .extend(["cluster.address", "api.address"].map(|it| (it.to_owned(), "0.0.0.0".into())));
    }
    let own = |text: &str| own_options(parse_settings(text)?, &generated);
    Ok(directory.parse(&file, own)?.unwrap_or_default())
}

/// The settings in which an old file differs from the `generated` one.
fn own_options(mut settings: Settings, generated: &Settings) -> Result<Settings, String> {
    let is_compared = |name: &String| !OVERRIDDEN.contains(&name.as_str());
    let is_missing = |name: &&String| {
        is_compared(name) && !name.ends_with(".port") && !settings.contains_key(*name)
    };
    if let Some(name) = generated.keys().find(is_missing) {
        return Err(format!(
            "it lacks {name}, which follows from cluster.toml: make the two agree"
        ));
    }
    settings.retain(|name, value| is_compared(name) && generated.get(name) != Some(value));
    settings.keys().try_for_each(|name| check_free(name))?;
    Ok(settings)
}

/// Checks that an `options.toml` which exists already loses none of the options that were `found`.
fn check_complete(
    options: &Options,
    found: &[(&Machine, Settings)],
    directory: &Directory,
) -> Result<(), CommandError> {
    for (machine, settings) in found {
        let given = options.of(machine);
        if let Some(name) = settings.keys().find(|name| !given.contains_key(*name)) {
            return Err(CommandError::Refused(format!(
                "{} lacks {name} from {}. Move the former away and run this again, which collects the options of all \
                 machines in it. Then add your new ones",
                directory.path().join(OPTIONS).display(),
                machine.file("quorate.toml"),
            )));
        }
    }
    Ok(())
}
