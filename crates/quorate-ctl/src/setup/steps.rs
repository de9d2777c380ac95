//! Tells the operator what the command has written, and what to run next.

use std::time::UNIX_EPOCH;

use quorate_core::since_1970;

use super::directory::{Directory, Kind, METRICS_TOKEN, OPTIONS, STEPS};
use super::record::{Machine, Record};
use super::rollout::{Restart, Rollout};
use crate::exit::CommandError;
use crate::output::{print_line, print_wrapped};

pub(super) fn print(record: &Record, commands: &[String], directory: &Directory) {
    for note in directory.notes() {
        print_wrapped("", note);
    }
    print_commands(record, commands, directory);
    print_reminders(record);
}

/// What is left to do, whatever this command has changed.
fn print_reminders(record: &Record) {
    let setup = format!("quoratectl setup {}", record.name);
    if record.old_tokens.is_some() {
        print_line(
            "\nThe old tokens still work. After all steps, and once applications and Prometheus have the new ones:",
        );
        print_line(&format!("{setup} --revoke-old-tokens"));
    }
    if record.backup_then.is_none() {
        print_line(
            "\nThe daily backups stay on the disks of the nodes, and would be lost with them. To copy them away:",
        );
        print_line(&format!(r#"{setup} --backup-then 'rclone copy "$1" remote:backups'"#));
    }
}

fn print_commands(record: &Record, commands: &[String], directory: &Directory) {
    let path = directory.path().display();
    if commands.is_empty() {
        let text = format!(
            "The folders in {path} are up to date, which says nothing about the machines: {path}/{STEPS} has the steps \
             of earlier runs. `--renew` issues new certificates."
        );
        return print_wrapped("", &text);
    }
    if directory.is_new() {
        print_wrapped(
            "",
            &format!(
                "Wrote a NEW cluster to {path}. That directory holds its secrets, so store it safely. You need it to \
                 change options and machines, and to renew the certificates within two years. Your options belong in \
                 {path}/{OPTIONS}."
            ),
        );
    } else {
        print_line(&format!("Updated {path}."));
    }
    let needs = match &record.embedded {
        Some(unit) => format!("{unit}, and quoratectl"),
        None => "quorated and quoratectl".to_owned(),
    };
    print_line(&format!("\nEach machine needs {needs} of this release in /usr/local/bin."));
    print_line(&format!("Run these commands one after the other:\n\n  . {path}/operator.env"));
    for command in commands {
        print_line(&format!("  {command}"));
    }
    print_line("  quoratectl status\n");
    print_line(&format!("Then give your applications {path}/application.env."));
    if record.tokens().metrics.is_some() {
        print_line(&format!("Give Prometheus {path}/{METRICS_TOKEN} and ca.pem."));
    }
    if record.service_port.is_some() {
        print_line(&format!("Give your load balancer {path}/haproxy.cfg."));
    }
    if record.data_machines().count() == 1 {
        print_line("One machine with data survives no crash. You can add more at any time.");
    } else if record.machines.len() == 2 {
        print_line("Two machines survive no crash. Use three, of which one may be a --witness.");
    }
}

/// The commands that bring the folders into effect. `before` has the machines of the stored record.
///
/// New machines come first and removed ones next, so that the cluster can then spare each of the others.
pub(super) fn commands(
    record: &Record,
    before: &[Machine],
    rollout: &Rollout<'_>,
    directory: &Directory,
) -> Result<Vec<String>, CommandError> {
    let steps = Steps { record, directory };
    let mut commands = Vec::new();
    let restart = rollout.restart(directory)?;
    // New machines already have the new lease, so they could join only afterwards.
    if restart == Restart::FullStop {
        commands
            .push("# Nodes with different leases refuse each other, so all must stop.".to_owned());
        commands.extend(rollout.kept.iter().map(|it| steps.systemctl(it, "stop")));
        commands.extend(rollout.kept.iter().map(|it| steps.install(it)));
    }
    commands.extend(steps.additions(rollout));
    for name in &rollout.removed {
        commands.push(format!("quoratectl remove {name}"));
        commands.push(steps.retire(name, before));
    }
    if restart != Restart::FullStop {
        commands.extend(steps.updates(rollout, restart));
    }
    Ok(commands)
}

struct Steps<'a> {
    record: &'a Record,
    directory: &'a Directory,
}

impl Steps<'_> {
    fn additions(&self, Rollout { added, kept, .. }: &Rollout<'_>) -> Vec<String> {
        let mut commands = Vec::new();
        for machine in added {
            commands.push(self.install(machine));
            // The cluster remembers the names of removed members.
            if self.directory.was_removed(&machine.name.to_string()) {
                commands.push(format!("quoratectl add {}", machine.name));
            }
        }
        match (&kept[..], &added[..]) {
            ([], _) => commands.push(
                "quoratectl init   # or, with existing data: quoratectl init --from BACKUP"
                    .to_owned(),
            ),
            // The autopilot keeps a single voter until there are three.
            ([_], [second]) if !second.witness => {
                commands.push(format!("quoratectl promote {}", second.name));
            }
            _ => {}
        }
        commands
    }

    fn retire(&self, name: &str, before: &[Machine]) -> String {
        let Some(machine) = before.iter().find(|it| it.name.to_string() == name) else {
            return format!("# Then disable the node and the backup timer on {name}.");
        };
        let timer = if machine.witness { "" } else { " quorate-backup.timer" };
        format!("{}{timer}   # unless {name} is dead", self.systemctl(machine, "disable --now"))
    }

    fn updates(&self, rollout: &Rollout<'_>, restart: Restart) -> Vec<String> {
        let has_changed = |machine: &Machine, file| self.directory.has_changed(&machine.file(file));
        let mut is_first = restart == Restart::FirstWithoutWaiting && rollout.kept.len() > 1;
        let mut commands = Vec::new();
        for machine in rollout.kept.iter().filter(|it| has_changed(it, "")) {
            let install = self.install(machine);
            if !has_changed(machine, "quorate.toml") && !has_changed(machine, "quorated.service") {
                commands.push(install);
            } else if !machine.witness && std::mem::take(&mut is_first) {
                let restart = self.systemctl(machine, "restart");
                commands.extend([
                    install,
                    format!("quoratectl can-stop {} && {restart}", machine.name),
                ]);
            } else {
                commands.push(format!("{install} --restart"));
            }
        }
        commands
    }

    fn install(&self, Machine { name, address, .. }: &Machine) -> String {
        let path = self.directory.path().display();
        let host = address.in_url();
        format!("scp -r {path}/{name} {host}: && ssh -t {address} sudo sh {name}/install.sh")
    }

    fn systemctl(&self, machine: &Machine, action: &str) -> String {
        format!(
            "ssh -t {} sudo systemctl {action} {}",
            machine.address,
            self.record.unit_name(machine)
        )
    }
}

/// Appends `commands` to those of earlier runs, because a later run can't tell which machines still need them.
pub(super) fn keep(commands: &[String], directory: &mut Directory) -> Result<(), CommandError> {
    if commands.is_empty() {
        return Ok(());
    }
    let earlier = directory.read(STEPS)?.unwrap_or_default();
    let now = humantime::format_rfc3339_seconds(UNIX_EPOCH + since_1970());
    directory.put(STEPS, Kind::Public, format!("{earlier}# {now}\n{}\n\n", commands.join("\n")));
    Ok(())
}
