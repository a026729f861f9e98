//! Runs an additional command beside a process, over the agent's socket. Its input and output are sent in
//! [frames](gossamer_drivers::frames):
//!
//! | stream | to the agent | from the agent |
//! |---|---|---|
//! | 0 | standard input, which ends with the request | |
//! | 1, 2 | | standard output and standard error |
//! | 3 | the size of the terminal, `{"rows": 50, "columns": 100}` | the last frame, how the command ended: `{"exited": …}` or `{"failed": "…"}` |

use std::future::ready;
use std::io;

use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt as _, stream};
use gossamer_drivers::frames::{Frame, FrameTooLong, Frames};
use gossamer_drivers::{ExecInput, ExecInputs, ExecOutput, ExecOutputs, Exit};
use gossamer_sdk::Chain;
use serde::{Deserialize, Serialize};

const STDIN: u8 = 0;
const STDOUT: u8 = 1;
const STDERR: u8 = 2;
const CONTROL: u8 = 3;

/// The last message about a command.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Last {
    Exited(Exit),
    /// It is not known how the command ended, for this reason.
    Failed(String),
}

/// Builds the body of a request that sends `input`.
pub fn encode_input(input: ExecInputs) -> impl Stream<Item = Result<Bytes, FrameTooLong>> + Send + 'static {
    input.map(|input| match input {
        ExecInput::Stdin(data) => Frame { stream: STDIN, data }.pack(),
        ExecInput::Resize(size) => control(&size),
    })
}

/// Parses the body of a response.
pub fn decode_output<E>(
    body: impl Stream<Item = Result<Bytes, E>> + Send + 'static,
) -> BoxStream<'static, io::Result<ExecOutput>>
where
    E: std::error::Error + Send + Sync + 'static,
{
    let decode = |frame: io::Result<Frame>| {
        let Frame { stream, data } = frame?;
        match stream {
            STDOUT => Ok(ExecOutput::Stdout(data)),
            STDERR => Ok(ExecOutput::Stderr(data)),
            _ => match serde_json::from_slice(&data)? {
                Last::Exited(exit) => Ok(ExecOutput::Exited(exit)),
                Last::Failed(reason) => Err(io::Error::other(reason)),
            },
        }
    };
    frames(body).map(decode).boxed()
}

/// Parses the body of a request into the command's input. The input ends where the body breaks off or cannot be parsed.
pub(crate) fn decode_input<E>(body: impl Stream<Item = Result<Bytes, E>> + Send + 'static) -> ExecInputs
where
    E: std::error::Error + Send + Sync + 'static,
{
    let decode = |frame: io::Result<Frame>| {
        let Frame { stream, data } = frame.ok()?;
        match stream {
            STDIN => Some(ExecInput::Stdin(data)),
            _ => serde_json::from_slice(&data).ok().map(ExecInput::Resize),
        }
    };
    frames(body).scan((), move |(), frame| ready(decode(frame))).boxed()
}

/// Builds the body of a response that sends the command's output.
pub(crate) fn encode_output(
    output: ExecOutputs,
) -> impl Stream<Item = Result<Bytes, FrameTooLong>> + Send + 'static {
    output.map(|output| match output {
        Ok(ExecOutput::Stdout(data)) => Frame { stream: STDOUT, data }.pack(),
        Ok(ExecOutput::Stderr(data)) => Frame { stream: STDERR, data }.pack(),
        Ok(ExecOutput::Exited(exit)) => control(&Last::Exited(exit)),
        Err(error) => control(&Last::Failed(Chain(&error).to_string())),
    })
}

fn control(word: &impl Serialize) -> Result<Bytes, FrameTooLong> {
    // These are plain structures, which always serialise.
    let data = serde_json::to_vec(word).unwrap_or_default();
    Frame { stream: CONTROL, data: data.into() }.pack()
}

fn frames<E>(
    body: impl Stream<Item = Result<Bytes, E>> + Send + 'static,
) -> impl Stream<Item = io::Result<Frame>> + Send
where
    E: std::error::Error + Send + Sync + 'static,
{
    stream::try_unfold((body.boxed(), Frames::default()), async |(mut body, mut frames)| {
        loop {
            if let Some(frame) = frames.take() {
                return Ok(Some((frame, (body, frames))));
            }
            let Some(piece) = body.next().await else { return Ok(None) };
            frames.push(&piece.map_err(io::Error::other)?).map_err(io::Error::other)?;
        }
    })
}
