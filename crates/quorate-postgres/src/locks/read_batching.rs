//! Reads the locks or records that concurrent callers ask for in one statement.

use std::ops::Range;

use tokio_postgres::Row;

use crate::connection::{BatchQueue, Fault, Lane, Tasks, param};

/// Reads the rows in a range of names.
pub(super) type BatchReader = BatchQueue<Range<String>, Vec<Row>>;

/// `function` takes the starts and the ends of ranges of names. Its column `place` numbers the ranges from 1.
pub(super) fn start_reader(tasks: &Tasks, lane: Lane, function: &'static str) -> BatchReader {
    BatchQueue::start(tasks, BATCH_MAX, move |ranges| read(lane.clone(), function, ranges))
}

async fn read(
    lane: Lane,
    function: &'static str,
    ranges: Vec<Range<String>>,
) -> Result<Vec<Vec<Row>>, Fault> {
    let (starts, ends): (Vec<&str>, Vec<&str>) =
        ranges.iter().map(|range| (&*range.start, &*range.end)).unzip();
    let mut rows = lane.read(function, &[param(&starts), param(&ends)]).await?;
    let rows_at = |place| rows.extract_if(.., |row| row.get::<_, i64>("place") == place).collect();
    Ok((1..).take(ranges.len()).map(rows_at).collect())
}

/// A record may have 1 MiB.
const BATCH_MAX: usize = 32;
