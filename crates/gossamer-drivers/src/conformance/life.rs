//! The life of one task: started, waited for, stopped, destroyed.

use std::fs;
use std::time::Duration;

use super::Case;
use super::harness::{Failure, Harness, Pipe, content, holds, soon};
use crate::{Ended, Error, Exit, Secret, Signal, State, Task};

pub(super) const CASES: &[(&str, Case)] = &[
    ("a task ends with its exit code", |harness| Box::pin(exit_code(harness))),
    ("a killed task reports its signal", |harness| Box::pin(killed(harness))),
    ("the output of a task is in its files", |harness| Box::pin(output(harness))),
    ("a task gets its environment, which its credentials override", |harness| Box::pin(environment(harness))),
    ("several callers can wait for one task, while it runs and later", |harness| Box::pin(waiters(harness))),
    ("every method reports a task that was never started as unknown", |harness| Box::pin(unknown(harness))),
    ("an id can be used only once", |harness| Box::pin(duplicate(harness))),
    ("a task that cannot start leaves nothing behind", |harness| Box::pin(no_program(harness))),
    ("a task is stopped by the given signal", |harness| Box::pin(stop(harness))),
    ("a task that ignores its signal is killed", |harness| Box::pin(stubborn(harness))),
    ("a running task is destroyed only by force", |harness| Box::pin(destroy(harness))),
    ("processes that a task left running are gone once it is destroyed", |harness| {
        Box::pin(children(harness))
    }),
    ("a task that exceeds its timeout is stopped", |harness| Box::pin(timeout(harness))),
];

/// Runs until the file `end` exists.
pub(super) const UNTIL_TOLD: &str = "echo up > up; while [ ! -e end ]; do sleep 0.1; done; exit 7";

/// A container's runner reports a signal as shells do: by an exit code over 128.
pub(super) fn was_killed(exit: Exit, signal: Signal) -> Result<(), Failure> {
    let number = signal.number();
    let killed = exit.ended == Ended::Signal(number) || exit.ended == Ended::Code(128 + number);
    holds(killed, format!("it {exit}, and not by {signal}"))
}

async fn exit_code(harness: &Harness<'_>) -> Result<(), Failure> {
    for code in [0, 43] {
        let exit = harness.run(harness.shell(&format!("exit {code}"))?).await?;
        holds(exit.ended == Ended::Code(code), format!("it {exit}, not with {code}"))?;
    }
    Ok(())
}

async fn killed(harness: &Harness<'_>) -> Result<(), Failure> {
    // Use a second shell: in a container, the first one cannot kill itself.
    let exit = harness.run(harness.shell("sh -c 'kill -9 $$'; exit $?")?).await?;
    was_killed(exit, Signal::KILL)
}

async fn output(harness: &Harness<'_>) -> Result<(), Failure> {
    let task = harness.shell("echo out; echo err >&2; echo file > file")?;
    let files = [task.stdout.clone(), task.stderr.clone(), task.local().join("file")];
    harness.run(task).await?;
    for (file, expected) in files.iter().zip(["out\n", "err\n", "file\n"]) {
        let said = content(file).await?;
        holds(said == expected, format!("{} contains {said:?}", file.display()))?;
    }
    Ok(())
}

async fn environment(harness: &Harness<'_>) -> Result<(), Failure> {
    let environment = serde_json::json!({ "environment": { "PLAIN": "a b", "SECRET": "not this" } });
    let mut task = harness.shell_with("printf '%s|%s' \"$PLAIN\" \"$SECRET\"", environment)?;
    task.credentials.insert("SECRET".to_owned(), Secret::new("s=1"));
    let file = task.stdout.clone();
    harness.run(task).await?;
    let said = content(&file).await?;
    holds(said == "a b|s=1", format!("it saw {said:?}"))
}

async fn waiters(harness: &Harness<'_>) -> Result<(), Failure> {
    let driver = harness.driver().await?;
    let task = harness.shell(UNTIL_TOLD)?;
    let end = task.local().join("end");
    let id = harness.start(&*driver, task).await?.task;
    let impatient = tokio::time::timeout(Duration::from_millis(50), driver.wait(&id)).await;
    holds(impatient.is_err(), "the wait ended before the task")?;
    let both = async { tokio::join!(driver.wait(&id), driver.wait(&id), async { fs::write(end, "") }) };
    let (one, other, told) = soon("both waits to return", both).await?;
    told?;
    let (one, other, later) = (one?, other?, driver.wait(&id).await?);
    holds(one.ended == Ended::Code(7), format!("it {one}, not with 7"))?;
    holds(one == other && one == later, "the waits returned different exits")
}

async fn unknown(harness: &Harness<'_>) -> Result<(), Failure> {
    let driver = harness.driver().await?;
    let id = harness.shell("")?.id;
    let answers = [
        ("wait", driver.wait(&id).await.err()),
        ("inspect", driver.inspect(&id).await.err()),
        ("stop", driver.stop(&id, Signal::TERM, Duration::ZERO).await.err()),
        ("destroy", driver.destroy(&id, true).await.err()),
        ("stats", driver.stats(&id, Duration::from_secs(1)).await.err()),
    ];
    for (verb, answer) in answers {
        let said = answer.as_ref().map_or_else(|| "nothing".to_owned(), ToString::to_string);
        holds(matches!(answer, Some(Error::UnknownTask(_))), format!("{verb} returned {said}"))?;
    }
    Ok(())
}

async fn duplicate(harness: &Harness<'_>) -> Result<(), Failure> {
    let driver = harness.driver().await?;
    let task = harness.shell(UNTIL_TOLD)?;
    let id = harness.start(&*driver, task.clone()).await?.task;
    let second = driver.start(task).await;
    holds(matches!(second, Err(Error::TaskExists(_))), "a second task with the same id was started")?;
    let state = driver.inspect(&id).await?.state;
    holds(state == State::Running, "the first did not survive the second")
}

async fn no_program(harness: &Harness<'_>) -> Result<(), Failure> {
    let driver = harness.driver().await?;
    let task = harness.shell("exit 0")?;
    let nothing = Task { command: Some(vec!["/no/such/program".to_owned()]), ..task.clone() };
    holds(harness.start(&*driver, nothing).await.is_err(), "it reported that the task started")?;
    holds(driver.inspect(&task.id).await.is_err(), "it knows a task that did not start")?;
    let id = harness.start(&*driver, task).await?.task;
    let exit = soon("the second try to end", driver.wait(&id)).await??;
    holds(exit.is_success(), format!("the second try {exit}"))
}

async fn stop(harness: &Harness<'_>) -> Result<(), Failure> {
    let driver = harness.driver().await?;
    let task = harness.shell("trap 'exit 5' INT; echo up > up; while :; do sleep 0.1; done")?;
    let up = task.local().join("up");
    let id = harness.start(&*driver, task).await?.task;
    content(&up).await?;
    soon("the task to stop", driver.stop(&id, Signal::INT, Duration::from_secs(600))).await??;
    let exit = driver.wait(&id).await?;
    holds(exit.ended == Ended::Code(5), format!("it {exit}, not with the 5 of its trap"))?;
    let state = driver.inspect(&id).await?.state;
    holds(matches!(state, State::Exited { .. }), "it is still reported as running")?;
    driver.stop(&id, Signal::INT, Duration::ZERO).await?;
    driver.destroy(&id, false).await?;
    holds(
        matches!(driver.inspect(&id).await, Err(Error::UnknownTask(_))),
        "it is still known after it was destroyed",
    )
}

async fn stubborn(harness: &Harness<'_>) -> Result<(), Failure> {
    for grace in [Duration::ZERO, Duration::from_millis(200)] {
        let driver = harness.driver().await?;
        let task = harness.shell("trap '' TERM; echo up > up; while :; do sleep 0.1; done")?;
        let up = task.local().join("up");
        let id = harness.start(&*driver, task).await?.task;
        content(&up).await?;
        soon("the task to be killed", driver.stop(&id, Signal::TERM, grace)).await??;
        was_killed(driver.wait(&id).await?, Signal::KILL)?;
    }
    Ok(())
}

async fn destroy(harness: &Harness<'_>) -> Result<(), Failure> {
    let driver = harness.driver().await?;
    let id = harness.start(&*driver, harness.shell(UNTIL_TOLD)?).await?.task;
    let refused = driver.destroy(&id, false).await;
    holds(matches!(refused, Err(Error::StillRunning(_))), "it was destroyed while it ran")?;
    holds(driver.inspect(&id).await?.state == State::Running, "the refused call stopped it")?;
    soon("the task to be destroyed", driver.destroy(&id, true)).await??;
    holds(
        matches!(driver.inspect(&id).await, Err(Error::UnknownTask(_))),
        "it is still known after it was destroyed",
    )
}

async fn children(harness: &Harness<'_>) -> Result<(), Failure> {
    let task = harness.shell("sh -c 'exec sleep 1000' 3> pipe & sleep 0.1; exit 0")?;
    let pipe = Pipe::new(&task)?;
    let driver = harness.driver().await?;
    let id = harness.start(&*driver, task).await?.task;
    soon("the task to end", driver.wait(&id)).await??;
    driver.destroy(&id, false).await?;
    soon("its child to end", pipe.let_go()).await
}

async fn timeout(harness: &Harness<'_>) -> Result<(), Failure> {
    // The shell must have set its trap by then, and a busy or emulated machine takes over a second to start it.
    let limited = serde_json::json!({ "execution_timeout": 5 });
    let exit =
        harness.run(harness.shell_with("trap 'exit 3' TERM; while :; do sleep 0.1; done", limited)?).await?;
    holds(exit.timed_out, format!("it {exit}"))?;
    holds(exit.ended == Ended::Code(3), format!("it {exit}, not with the 3 of its trap"))
}
