//! The output of a run, from the files that its nodes rotate.

use gossamer_egress::SendError;
use reqwest::Response;
use serde::Deserialize;

use super::api::{Api, has_any};
use super::definition::TASK;
use super::objects::Allocation;
use crate::provider::note;
use crate::{Cursor, Error, Sink, Stream, http};

const DIRECTORY: &str = "alloc/logs";

const STREAMS: [(Stream, &str); 2] = [(Stream::Stdout, "stdout"), (Stream::Stderr, "stderr")];

/// A node keeps ten files of nearly 10 MiB, the last of which may be empty. A shorter stream has lost none.
const KEPT_BYTES_MIN: usize = 89 << 20;

/// What a node says, with various status codes, about files that it has deleted.
const DELETED: [&str; 4] =
    ["no such file", "Unknown allocation", "unknown allocation", "not found on client"];

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct File {
    name: String,
    size: usize,
}

/// Reads the log of one allocation.
struct Reader<'a, 'sink> {
    api: &'a Api,
    allocation: &'a Allocation,
    cursor: &'a mut Cursor,
    sink: &'a mut Sink<'sink>,
}

/// Fails if the log of the last allocation that has started cannot be read. For an earlier one, the log says so.
pub(super) async fn read(
    api: &Api,
    allocations: &[Allocation],
    cursor: &mut Cursor,
    sink: &mut Sink<'_>,
) -> Result<(), Error> {
    let last = allocations.iter().rposition(|allocation| allocation.main().has_started());
    for (position, allocation) in allocations.iter().enumerate() {
        let task = allocation.main();
        let mut reader = Reader { api, allocation, cursor: &mut *cursor, sink: &mut *sink };
        if !task.has_started() || reader.has_noted("missing") {
            continue;
        }
        if task.attempts() > task.restarts + 1 {
            reader.note_once(
                "restored",
                "its node lost track of the program, as after a reboot, and started it again",
            );
        }
        let read = reader.read().await;
        if Some(position) == last {
            return read;
        }
        if let Err(error) = read {
            reader.note_once("missing", &format!("the rest of this attempt's log is missing: {error}"));
        }
        let cause = allocation.disruption().unwrap_or_else(|| "its allocation was replaced".to_owned());
        reader.note_once("replaced", &format!("Nomad starts the program again: {cause}"));
    }
    Ok(())
}

impl Reader<'_, '_> {
    async fn read(&mut self) -> Result<(), Error> {
        let Allocation { id, node_name, .. } = self.allocation;
        if self.allocation.is_unreachable() {
            return Err(Error::NotFound(format!("the node {node_name}, which has the log, does not answer")));
        }
        let read = match self.api.open(&["client", "fs", "ls", id], &[("path", DIRECTORY)]).await {
            Ok(answer) => self.files(&http::json::<Vec<File>>(answer).await?).await,
            Err(Error::Denied(_)) => self.streams().await,
            Err(error) => Err(error),
        };
        match read {
            Err(Error::Denied(said)) => {
                Err(Error::Denied(format!("{said}; the token needs read-logs or read-fs")))
            }
            Err(error) if has_any(&error.to_string(), &DELETED) => Err(Error::NotFound(format!(
                "the node {node_name} has collected the allocation with its log, as it does at once if its disk is nearly full"
            ))),
            // So Nomad answers while it has no connection to the node.
            Err(Error::NotFound(said)) => {
                Err(Error::Unavailable(format!("the node {node_name} cannot be asked: {said}")))
            }
            read => read,
        }
    }

    /// Reads file by file, which shows whether one is gone.
    async fn files(&mut self, files: &[File]) -> Result<(), Error> {
        for (stream, name) in STREAMS {
            let prefix = format!("{TASK}.{name}.");
            let number = |file: &File| file.name.strip_prefix(&prefix)?.parse::<usize>().ok();
            let mut numbered: Vec<_> = files.iter().filter_map(|file| Some((number(file)?, file))).collect();
            numbered.sort_by_key(|(number, _)| *number);
            let Some(&(newest, _)) = numbered.last() else {
                return Err(Error::Rejected(format!("the node has no file with the {name} of the task")));
            };
            // The first file that has not been read to its end.
            let unfinished = format!("{name}/file");
            for (number, file) in numbered {
                let expected = *self.counter(&unfinished);
                if number < expected {
                    continue;
                }
                if number > expected {
                    let mebibytes = (number - expected).saturating_mul(10);
                    note(
                        self.sink,
                        &format!(
                            "up to {mebibytes} MiB of {name} are missing here: Nomad has rotated them away"
                        ),
                    );
                    *self.counter(&unfinished) = number;
                }
                self.file(stream, name, file).await?;
                *self.counter(&unfinished) = newest.min(number.saturating_add(1));
            }
        }
        Ok(())
    }

    async fn file(&mut self, stream: Stream, name: &str, file: &File) -> Result<(), Error> {
        let seen = *self.counter(&file.name);
        if seen >= file.size {
            return Ok(());
        }
        let path = format!("{DIRECTORY}/{}", file.name);
        let offset = seen.to_string();
        let limit = (file.size - seen).to_string();
        let query = [("path", path.as_str()), ("offset", &offset), ("limit", &limit)];
        let answer = match self.api.open(&["client", "fs", "readat", &self.allocation.id], &query).await {
            // The next listing shows whether it was rotated or collected.
            Err(error) if has_any(&error.to_string(), &DELETED) => {
                return Err(Error::Unavailable(format!("the node has just deleted {path}")));
            }
            answer => answer?,
        };
        self.pass_on(answer, stream, &[name, &file.name]).await?;
        if *self.counter(&file.name) < file.size {
            return Err(Error::Unavailable(format!("the node has sent only a part of {path}")));
        }
        Ok(())
    }

    /// For a token that has only `read-logs`. These offsets count from the oldest file that is left, whichever it is.
    async fn streams(&mut self) -> Result<(), Error> {
        for (stream, name) in STREAMS {
            let offset = self.counter(name).to_string();
            let query =
                [("task", TASK), ("type", name), ("origin", "start"), ("plain", "true"), ("offset", &offset)];
            let answer = self.api.open(&["client", "fs", "logs", &self.allocation.id], &query).await?;
            self.pass_on(answer, stream, &[name]).await?;
            if *self.counter(name) >= KEPT_BYTES_MIN {
                let text = format!(
                    "parts of {name} may be missing: Nomad rotates it, and the token needs read-fs to follow that"
                );
                self.note_once(name, &text);
            }
        }
        Ok(())
    }

    async fn pass_on(
        &mut self,
        mut answer: Response,
        stream: Stream,
        counters: &[&str],
    ) -> Result<(), Error> {
        let url = answer.url().clone();
        while let Some(piece) = answer.chunk().await.map_err(|error| SendError::lost(&url, &error))? {
            for counter in counters {
                *self.counter(counter) += piece.len();
            }
            (self.sink)(stream, &piece);
        }
        Ok(())
    }

    fn counter(&mut self, name: &str) -> &mut usize {
        self.cursor.offsets.entry(format!("{}/{name}", self.allocation.id)).or_default()
    }

    fn has_noted(&mut self, subject: &str) -> bool {
        *self.counter(&format!("note/{subject}")) > 0
    }

    fn note_once(&mut self, subject: &str, text: &str) {
        if !self.has_noted(subject) {
            *self.counter(&format!("note/{subject}")) += 1;
            note(self.sink, text);
        }
    }
}
