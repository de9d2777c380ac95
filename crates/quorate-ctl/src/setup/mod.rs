//! `quoratectl setup`: writes the files that install a secured cluster.
//!
//! The record in `cluster.toml` describes the cluster, and all other files follow from it. They are prepared in memory, so a
//! refused command writes nothing.

mod certificates;
mod contents;
mod directory;
mod names;
mod record;

use clap::Args;

use self::certificates::Authority;
use self::directory::{CA_CERTIFICATE, CA_KEY, Directory, Kind, RECORD};
use self::names::{Host, Name};
use self::record::{Machine, Record};
use crate::exit::CommandError;
use crate::output::{print_line, print_wrapped};

/// Writes the files that install a cluster with TLS, tokens and daily backups
///
/// It creates the directory quorate-CLUSTER, with a folder for each machine, and needs no network. Copy each
/// folder to its machine, and run its install.sh as root. The nodes use the ports 7946 and 8080.
///
/// Run it again in the same place to add machines or to renew the certificates. It never replaces a key.
///
///   quoratectl setup shop n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3
///   quoratectl setup shop n4=10.0.0.4
///   quoratectl setup shop --renew
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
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
    /// Issue a new certificate for each machine
    #[arg(long)]
    renew: bool,
}

const SERVICE_PORT: u16 = 3000;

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
        let record = self.record(&mut directory)?;
        contents::prepare(&record, &mut directory)?;
        self.certify(&record, &mut directory)?;
        directory.write()?;
        print_steps(&record, &directory);
        Ok(())
    }

    /// The stored record with the new machines, or else a new record.
    fn record(&self, directory: &mut Directory) -> Result<Record, CommandError> {
        let file = directory.path().join(RECORD);
        let in_file = |why| CommandError::Usage(format!("{}: {why}", file.display()));
        let stored = directory.read(RECORD)?;
        let stored = stored.map(|text| Record::parse(&text)).transpose().map_err(in_file)?;
        let mut record = match stored.clone() {
            Some(record) => record,
            None => {
                let port = self.failover.then(|| self.service_port.unwrap_or(SERVICE_PORT));
                Record::new(self.cluster.clone(), port)?
            }
        };
        if stored.is_some() {
            self.check_failover(&record).map_err(in_file)?;
        }
        self.add_machines(&mut record).map_err(CommandError::Usage)?;
        match &stored {
            None => record.allow_creation().map_err(CommandError::Usage)?,
            // A new machine has an empty disk, and could complete the quorum of a second cluster.
            Some(stored) if stored.machines != record.machines => record.min_nodes = None,
            Some(_) => {}
        }
        record.check().map_err(CommandError::Usage)?;
        if stored.as_ref() != Some(&record) {
            directory.put(RECORD, Kind::Secret, record.to_text()?);
        }
        Ok(record)
    }

    fn check_failover(&self, record: &Record) -> Result<(), String> {
        let wanted = self.service_port.or(record.service_port).unwrap_or(SERVICE_PORT);
        if !self.failover || record.service_port == Some(wanted) {
            return Ok(());
        }
        Err(format!(
            "the cluster was set up with other failover settings. Write `service_port = {wanted}` at the top of this \
             file, and enable failover in the quorate.toml of each machine"
        ))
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
            let file = |name| format!("{}/{name}", machine.name);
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

fn print_steps(record: &Record, directory: &Directory) {
    let path = directory.path().display();
    let changed = || record.machines.iter().filter(|it| directory.has_changes_in(&it.name));
    if changed().next().is_none() {
        return print_line(&format!(
            "The folders in {path} are up to date. `--renew` issues new certificates."
        ));
    }
    print_wrapped("", &summary(record, directory));
    print_line("\nWith quorated and quoratectl in /usr/local/bin on each machine, run:\n");
    for Machine { name, address, .. } in changed() {
        let host = address.in_url();
        print_line(&format!(
            "  scp -r {path}/{name} {host}: && ssh -t {address} sudo sh {name}/install.sh"
        ));
    }
    print_line(&format!(
        "\nThen check the cluster:\n\n  . {path}/operator.env && quoratectl status\n"
    ));
    print_line(&format!("Give your applications {path}/application.env."));
    if record.service_port.is_some() {
        print_line(&format!("Give your load balancer {path}/haproxy.cfg."));
    }
    if record.machines.len() == 2 {
        print_line("Two machines survive no crash. Use three, of which one may be a --witness.");
    }
}

fn summary(record: &Record, directory: &Directory) -> String {
    let path = directory.path().display();
    if directory.is_new() {
        return format!(
            "Wrote a NEW cluster to {path}. That directory holds its secrets, so store it safely. You need it to add \
             machines, and to renew the certificates within two years."
        );
    }
    if record.min_nodes.is_some() {
        return format!("Updated {path}.");
    }
    format!(
        "Updated {path}. Its machines only join the existing cluster. If you have never installed that, delete the \
         directory and list all machines at once."
    )
}
