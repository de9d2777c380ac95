//! The text of a [`Hunt`], and the files with the whole run of a failure.

use std::path::{Path, PathBuf};
use std::{env, fmt, fs, io};

use crate::fault_kind::FaultKind;
use crate::hunt::{Found, Hunt};
use crate::timeline::Timeline;
use crate::trace::event::TraceKind;
use crate::trace::hash::digest;
use crate::trace::story::{Line, Weight, story};

impl<O> fmt::Display for Hunt<O> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.found {
            Some(found) => writeln!(f, "{found}\n")?,
            None => writeln!(f, "no invariant was violated")?,
        }
        let hours = self.nanos as f64 / 3.6e12;
        writeln!(f, "{} runs, {hours:.1} simulated hours, {} events", self.runs, self.events)?;
        let struck = FaultKind::supported().filter(|kind| self.tally.faults.of(*kind) > 0);
        let struck = struck
            .map(|kind| format!("{} ({}) {}", kind.name(), kind.id(), self.tally.faults.of(kind)));
        write!(f, "faults: {}", struck.collect::<Vec<_>>().join(", "))?;
        if !self.tally.coverage.is_empty() {
            let covered = self.tally.coverage.iter().map(|(what, count)| format!("{what} {count}"));
            write!(f, "\ncoverage: {}", covered.collect::<Vec<_>>().join(", "))?;
        }
        Ok(())
    }
}

impl<O> fmt::Display for Found<O> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "seed {} violated an invariant: {}", self.whole.seed, self.small.violation)?;
        self.write_conditions(f)?;
        let lines = story(&self.trace);
        if !lines.is_empty() {
            writeln!(f)?;
            write_excerpt(f, &lines)?;
            writeln!(f)?;
        }
        self.write_next_steps(f)
    }
}

impl<O> Found<O> {
    /// Writes the whole run as text and as a page for the browser, and `plan` if there is one. The report then names
    /// these files.
    pub fn save(&self, plan: Option<&str>) -> io::Result<()> {
        let text = Timeline::new(&self.small.plan, &self.trace).to_text();
        fs::create_dir_all(folder())?;
        fs::write(self.file("txt"), text)?;
        fs::write(self.file("html"), self.to_html())?;
        plan.map_or(Ok(()), |plan| fs::write(self.file("toml"), plan))
    }

    /// Tests run side by side, so each failure gets names of its own.
    fn file(&self, extension: &str) -> PathBuf {
        let run = format!("{} {} {}", self.small.violation, self.small.nanos, self.trace.len());
        let name = format!("seed-{}-{:08x}", self.whole.seed, digest(run.as_bytes()) as u32);
        folder().join(name).with_extension(extension)
    }

    /// Says what the failure needs.
    fn write_conditions(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let part = &self.small.plan;
        let hazards = self.hazards().join(" and ");
        match (part.faults.len(), self.whole.faults.len()) {
            (0, _) if hazards.is_empty() => write!(f, "It happens without any fault")?,
            (0, _) => write!(f, "It needs no fault except {hazards}")?,
            (needed, all) if needed == all => write!(f, "The run has {}", count(all, "fault"))?,
            (needed, all) => write!(f, "It happens with {needed} of the seed's {all} faults")?,
        }
        if !part.operations.is_empty() {
            write!(f, ", with {}", count(part.operations.len(), "operation"))?;
        }
        if part.nodes != self.whole.nodes {
            write!(f, ", on {}", count(part.nodes.into(), "node"))?;
        }
        if !part.faults.is_empty() && !hazards.is_empty() {
            write!(f, ". It also has {hazards}")?;
        }
        writeln!(f, ".")?;
        for event in &self.trace {
            if let TraceKind::Options { .. } = event.what {
                writeln!(f, "{}", event.what)?;
            }
        }
        Ok(())
    }

    /// What goes wrong in the run, apart from the plan's list of faults.
    fn hazards(&self) -> Vec<&str> {
        let named = self.trace.iter().filter_map(|event| match &event.what {
            TraceKind::LeftOut { .. } => Some("an unreachable node"),
            TraceKind::Hazard { name } => Some(name.as_str()),
            _ => None,
        });
        let mut hazards: Vec<&str> = named.collect();
        hazards.dedup();
        if self.small.plan.rare {
            hazards.push("rare branches");
        }
        hazards
    }

    fn write_next_steps(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seed = self.whole.seed;
        let text = self.file("txt");
        if text.exists() {
            writeln!(f, "The whole run is in {}, and beside it as .html.", text.display())?;
        }
        let plan = self.file("toml");
        if !plan.exists() {
            return write!(
                f,
                "To replay it, run only seed {seed}, or the plan `found.small.plan`."
            );
        }
        write!(
            f,
            "To replay it, use `.seeds({seed}..{})`. To keep it as a test, copy {} and use `.plan(Plan::from_toml(..)?)`.",
            seed.saturating_add(1),
            plan.display()
        )
    }
}

/// Writes the last lines, and before them the earlier ones that often cause a failure.
fn write_excerpt(f: &mut fmt::Formatter<'_>, lines: &[Line]) -> fmt::Result {
    let (earlier, last) = lines.split_at(lines.len().saturating_sub(TAIL));
    let mut unknown_left =
        earlier.iter().filter(|line| line.weight == Weight::UnknownOutcome).count();
    let mut left_out = 0;
    for line in earlier {
        let is_shown = match line.weight {
            Weight::Ordinary => false,
            Weight::Fault => true,
            Weight::UnknownOutcome => {
                unknown_left -= 1;
                unknown_left < UNKNOWN_MAX
            }
        };
        if is_shown {
            writeln!(f, "{}", line.text)?;
        } else {
            left_out += 1;
        }
    }
    if left_out > 0 {
        writeln!(f, "        ... {} left out", count(left_out, "earlier line"))?;
    }
    for line in last {
        writeln!(f, "{}", line.text)?;
    }
    Ok(())
}

fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// `sim` in the build directory of this program, or else in the temporary directory.
fn folder() -> PathBuf {
    let program = env::current_exe().unwrap_or_default();
    let target = program.ancestors().find(|folder| folder.join("CACHEDIR.TAG").is_file());
    target.map_or_else(|| env::temp_dir().join("quorate"), Path::to_owned).join("sim")
}

/// How many of the last lines the report shows.
const TAIL: usize = 20;

/// How many earlier operations with an unknown outcome it shows.
const UNKNOWN_MAX: usize = 5;
