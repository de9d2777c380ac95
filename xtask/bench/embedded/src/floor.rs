//! Measures the floor of a lone write: the time that it needs in any system on this machine.

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::thread;
use std::time::Duration;

use anyhow::{Result, anyhow};
use quorate_bench_report::median;
use quorate_tests::now;

/// A record of about the size of a put in a log.
const RECORD: [u8; 512] = [7; 512];
const WRITES: usize = 200;

/// The median time in which three threads replicate a record as three nodes do. The first sends it over TCP to the
/// others, and each syncs it to a file in `directory`. The write ends when the first and one other have done so.
pub(crate) fn lone_write(directory: &Path) -> Result<Duration> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let mut followers = Vec::new();
    let mut threads = Vec::new();
    for name in ["floor-b", "floor-c"] {
        let connection = TcpStream::connect(listener.local_addr()?)?;
        connection.set_nodelay(true)?;
        followers.push(connection);
        let (leader, _) = listener.accept()?;
        let log = Log::create(&directory.join(name))?;
        threads.push(thread::spawn(move || follow(leader, log)));
    }
    let time = lead(followers, Log::create(&directory.join("floor-a"))?)?;
    for thread in threads {
        thread.join().map_err(|_| anyhow!("a thread has panicked"))??;
    }
    Ok(time)
}

fn lead(mut followers: Vec<TcpStream>, mut log: Log) -> Result<Duration> {
    let mut seconds = Vec::new();
    for _ in 0..WRITES {
        let begun = now();
        for follower in &mut followers {
            follower.write_all(&RECORD)?;
        }
        log.append()?;
        followers[0].read_exact(&mut [0])?;
        seconds.push((now() - begun).as_secs_f64());
        followers[1].read_exact(&mut [0])?;
    }
    Ok(Duration::from_secs_f64(median(seconds.into_iter())))
}

fn follow(mut leader: TcpStream, mut log: Log) -> Result<()> {
    leader.set_nodelay(true)?;
    let mut record = RECORD;
    for _ in 0..WRITES {
        leader.read_exact(&mut record)?;
        log.append()?;
        leader.write_all(&[0])?;
    }
    Ok(())
}

/// A preallocated file, so that a sync writes no metadata.
struct Log {
    file: File,
    end: u64,
}

impl Log {
    fn create(path: &Path) -> Result<Self> {
        let mut file = File::create(path)?;
        file.write_all(&vec![0; WRITES * RECORD.len()])?;
        file.sync_all()?;
        Ok(Self { file, end: 0 })
    }

    fn append(&mut self) -> Result<()> {
        self.file.write_all_at(&RECORD, self.end)?;
        self.end += RECORD.len() as u64;
        Ok(self.file.sync_data()?)
    }
}
