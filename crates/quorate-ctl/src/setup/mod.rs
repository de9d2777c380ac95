//! `quoratectl setup`: writes the files that install a secured cluster.
//!
//! `cluster.toml` describes the cluster, `options.toml` has the user's options, and all other files follow from those two.
//! They are prepared in memory, so a refused command writes nothing.

mod certificates;
mod checksum;
mod configuration;
mod contents;
mod directory;
mod haproxy;
mod names;
mod options;
mod record;
mod rollout;
mod steps;
mod takeover;
mod tokens;

use clap::Args;

use self::certificates::Authority;
use self::directory::{CA_CERTIFICATE, CA_KEY, Directory, Kind, OPTIONS, RECORD, REVOKED};
use self::names::{Host, Name, Unit};
use self::options::Options;
use self::record::{Machine, Record};
use self::rollout::Rollout;
use crate::exit::CommandError;
use crate::online::HandOver;

/// Writes the files that install a cluster with TLS, tokens and daily backups
///
/// It creates the directory quorate-CLUSTER, with a folder for each machine, and needs no network.
/// Copy each folder to its machine, run its install.sh as root, and then run `quoratectl init`.
/// The nodes use the ports 7946 and 8080.
///
/// Run it again in the same place after you have edited options.toml or cluster.toml there, to add
/// or remove machines, to renew the certificates, or to rotate the tokens. It never replaces a key.
///
///   quoratectl setup shop n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3
///   quoratectl setup shop n4=10.0.0.4 --remove n3
///   quoratectl setup shop --renew
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
#[expect(clippy::struct_excessive_bools, reason = "one for each flag")]
pub(crate) struct Setup {
    /// The name of the cluster
    cluster: Name,
    /// The name of each machine, and its IP address or host name
    #[arg(value_name = "NAME=ADDRESS", value_parser = machine)]
    machines: Vec<(Name, Host)>,
    /// The zone of a machine, such as n1=eu-1a; give one for each machine, or none
    #[arg(long = "zone", value_name = "NAME=ZONE", value_delimiter = ',', value_parser = zone)]
    zones: Vec<(Name, String)>,
    /// Make this machine a witness, which votes and holds no data
    #[arg(long, value_name = "NAME")]
    witness: Option<Name>,
    /// Enable failover, and write an HAProxy file that sends requests to the primary
    #[arg(long)]
    failover: bool,
    /// The port of your service, for that file [default: 3000]
    #[arg(long, value_name = "PORT", requires = "failover", value_parser = clap::value_parser!(u16).range(1..))]
    service_port: Option<u16>,
    /// Your service embeds the node, and runs as this systemd unit; only a witness still runs quorated
    #[arg(long, value_name = "UNIT")]
    embedded: Option<Unit>,
    /// Take a machine out of the files; this touches no data
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    remove: Vec<Name>,
    /// Issue a new certificate for each machine
    #[arg(long)]
    renew: bool,
    /// A bash command that copies each daily backup, "$1", to another machine, as for `backup --then`
    #[arg(long, value_name = "COMMAND")]
    backup_then: Option<String>,
    /// Add new tokens, the first step of a rotation; the old ones keep working
    #[arg(long)]
    new_tokens: bool,
    /// Finish the rotation, once everyone has the new tokens
    #[arg(long, conflicts_with = "new_tokens")]
    revoke_old_tokens: bool,
}

const SERVICE_PORT: u16 = 3000;

const TRY_BACKUP: &str = "The command for backups runs as the user quorate, who must be able to read its credentials. \
                          Afterwards, try it on a machine with `systemctl start quorate-backup`.";

fn machine(text: &str) -> Result<(Name, Host), String> {
    let (name, host) = text.split_once('=').ok_or("write NAME=ADDRESS, such as n1=10.0.0.1")?;
    Ok((name.parse()?, host.parse()?))
}

fn zone(text: &str) -> Result<(Name, String), String> {
    let pair = text.split_once('=').filter(|(_, zone)| !zone.trim().is_empty());
    let (name, zone) = pair.ok_or("write NAME=ZONE, such as n1=eu-1a")?;
    Ok((name.trim().parse()?, zone.trim().to_owned()))
}

impl Setup {
    pub(crate) fn run(self) -> Result<(), CommandError> {
        let mut directory = Directory::open(format!("quorate-{}", self.cluster).into())?;
        let stored = directory.parse(RECORD, Record::parse)?;
        match &stored {
            Some(stored) => takeover::take_over(stored, &mut directory)?,
            None => directory.put(OPTIONS, Kind::Secret, Options::default().to_text()),
        }
        let before = stored.as_ref().map_or_default(|stored| stored.machines.clone());
        let record = self.record(stored, &mut directory)?;
        let rollout = Rollout::plan(&record, &mut directory)?;
        let options = options(&record, &directory)?;
        contents::prepare(&record, &options, &mut directory)?;
        self.certify(&record, &mut directory)?;
        let commands = steps::commands(&record, &before, &rollout, &directory)?;
        steps::keep(&commands, &mut directory)?;
        directory.write()?;
        steps::print(&record, &commands, &directory);
        Ok(())
    }

    /// The `stored` record or else a new one, with the changes that the arguments ask for.
    fn record(
        &self,
        stored: Option<Record>,
        directory: &mut Directory,
    ) -> Result<Record, CommandError> {
        let mut record = stored.map_or_else(|| Record::new(self.cluster.clone()), Ok)?;
        if self.failover {
            record.service_port = self.service_port.or(record.service_port).or(Some(SERVICE_PORT));
        }
        record.embedded = self.embedded.clone().or(record.embedded);
        if let Some(command) = self.backup_then.clone() {
            let wrong = |why| CommandError::Usage(format!("--backup-then: {why}"));
            record.backup_then = Some(HandOver::try_from(command).map_err(wrong)?);
            directory.note(TRY_BACKUP.to_owned());
        }
        self.rotate_tokens(&mut record, directory)?;
        self.remove_machines(&mut record, directory).map_err(CommandError::Usage)?;
        self.add_machines(&mut record).map_err(CommandError::Usage)?;
        record.check().map_err(CommandError::Usage)?;
        let text = directory.parse(RECORD, |stored| record.update(stored))?;
        directory.put(RECORD, Kind::Secret, text.map_or_else(|| record.to_text(), Ok)?);
        Ok(record)
    }

    fn rotate_tokens(
        &self,
        record: &mut Record,
        directory: &mut Directory,
    ) -> Result<(), CommandError> {
        if self.new_tokens && !directory.is_new() {
            record.add_new_tokens()?;
        }
        if self.revoke_old_tokens
            && let Some(old) = record.old_tokens.take()
        {
            // The nodes may have yet to get the new ones.
            directory.put(REVOKED, Kind::Secret, old.to_old_table()?);
            directory.note(
                "operator.env now has the new token, so first replace any copies of it.".to_owned(),
            );
        }
        Ok(())
    }

    fn remove_machines(&self, record: &mut Record, directory: &Directory) -> Result<(), String> {
        for name in &self.remove {
            if self.machines.iter().any(|(listed, _)| listed == name) {
                return Err(format!(
                    "{name} is both listed and removed. To move or replace it, change its address in {RECORD}"
                ));
            }
            let is_known = record.machines.iter().any(|machine| machine.name == *name);
            if !is_known && !directory.was_removed(&name.to_string()) {
                return Err(format!("{RECORD} has no machine {name}"));
            }
            record.machines.retain(|machine| machine.name != *name);
        }
        Ok(())
    }

    fn add_machines(&self, record: &mut Record) -> Result<(), String> {
        let mut named = self.zones.iter().map(|(name, _)| name).chain(&self.witness);
        if let Some(name) = named.find(|name| self.machines.iter().all(|it| it.0 != **name)) {
            return Err(format!("an option names {name}, so list that machine as {name}=ADDRESS"));
        }
        let known = record.machines.clone();
        for (name, address) in &self.machines {
            let mut zones = self.zones.iter().filter(|it| it.0 == *name).map(|it| it.1.clone());
            let machine = Machine {
                name: name.clone(),
                address: address.clone(),
                zone: zones.next(),
                witness: self.witness.as_ref() == Some(name),
            };
            if zones.next().is_some() {
                return Err(format!("{name} has two zones: give it one"));
            }
            match known.iter().find(|known| known.name == *name) {
                Some(known) => known.check_is(&machine)?,
                None => record.machines.push(machine),
            }
        }
        Ok(())
    }

    /// Prepares the keys and certificates that are missing or outdated.
    fn certify(&self, record: &Record, directory: &mut Directory) -> Result<(), CommandError> {
        if directory.is_new() {
            let authority = Authority::create(&record.name)?;
            directory.put(CA_KEY, Kind::Secret, authority.key_pem());
            directory.put(CA_CERTIFICATE, Kind::Public, authority.certificate_pem().to_owned());
        }
        let ca_certificate = directory.require(CA_CERTIFICATE)?;
        for machine in &record.machines {
            let file = |name| machine.file(name);
            directory.put(&file(CA_CERTIFICATE), Kind::Public, ca_certificate.clone());
            let key = directory.read(&file("node.key"))?;
            let certificate = directory.read(&file("node.pem"))?.unwrap_or_default();
            if key.is_some() && certificates::is_for(&certificate, &machine.address) && !self.renew
            {
                continue;
            }
            // The CA's key may be kept elsewhere until it is needed.
            let ca_key = directory.require(CA_KEY)?;
            let authority = Authority::load(&record.name, &ca_certificate, &ca_key)?;
            let key = key.map_or_else(certificates::new_key, Ok)?;
            directory.put(&file("node.key"), Kind::Secret, key.clone());
            directory.put(&file("node.pem"), Kind::Public, authority.issue(machine, &key)?);
        }
        Ok(())
    }
}

/// Reads `options.toml`. Without that file, the nodes would silently lose their options.
fn options(record: &Record, directory: &Directory) -> Result<Options, CommandError> {
    let parse = |text: &str| {
        let options = Options::parse(text)?;
        let is_unknown = |name: &&String| {
            record.machines.iter().all(|it| it.name.to_string() != **name)
                && !directory.was_removed(name)
        };
        if let Some(name) = options.machines().find(is_unknown) {
            return Err(format!("it has a section for {name}, but {RECORD} has no such machine"));
        }
        Ok(options)
    };
    directory.parse(OPTIONS, parse)?.ok_or_else(|| directory.missing(OPTIONS))
}
