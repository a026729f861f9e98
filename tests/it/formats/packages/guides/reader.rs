//! Follows a guide from top to bottom.
//!
//! A block of `sh` must succeed, unless it ends with `# fails`. A block of `text` after it is a part of what it prints,
//! with `…` for anything. At a block that ends with one of `PAUSES`, or has another language, the test does what the
//! prose asks for.

use std::collections::VecDeque;

use gossamer_tests::process::Process;

use crate::formats::manual::page;
use crate::formats::{HOST, World};

const KEEPS_RUNNING: &str = "# keeps running\n";
const PAUSES: [&str; 2] = [KEEPS_RUNNING, "# with the registry stopped\n"];

struct Block {
    language: String,
    text: String,
}

pub(super) struct Reader<'a> {
    world: &'a World,
    /// The file that carries the variables and the directory from one block to the next.
    terminal: String,
    blocks: VecDeque<Block>,
}

impl<'a> Reader<'a> {
    /// Each guide begins in a new terminal.
    pub(super) fn open(world: &'a World, guide: &str) -> Self {
        Self::of(world, guide, &page(&format!("guides/{guide}")))
    }

    /// Follows any text, in a new terminal of this name.
    pub(super) fn of(world: &'a World, name: &str, text: &str) -> Self {
        let blocks = text.split("```").skip(1).step_by(2).map(|block| {
            let (language, text) = block.split_once('\n').unwrap();
            Block { language: language.to_owned(), text: text.to_owned() }
        });
        let terminal = format!("{name}.terminal");
        world.write(&terminal, "");
        Self { world, terminal, blocks: blocks.collect() }
    }

    /// Adapts the commands, as the prose asks a reader to.
    pub(super) fn replace(&mut self, from: &str, to: &str) {
        for block in &mut self.blocks {
            block.text = block.text.replace(from, to);
        }
    }

    /// Pastes the next block, and those up to the next pause.
    pub(super) fn paste(&mut self) {
        let goes_on =
            |next: &Block| next.language == "sh" && !PAUSES.iter().any(|end| next.text.ends_with(end));
        self.paste_one();
        while self.blocks.front().is_some_and(goes_on) {
            self.paste_one();
        }
    }

    pub(super) fn paste_one(&mut self) {
        let commands = self.take("sh");
        let script = format!(
            "exec 2>&1; . ./env; . ./{0}\n{commands}{{ export -p; echo \"cd '$PWD'\"; }} >~/{0}",
            self.terminal
        );
        let must_fail = commands.ends_with("# fails\n");
        let said = if must_fail { self.world.fails(HOST, &script) } else { self.world.run(HOST, &script) };
        println!("{commands}{said}\n");
        if self.blocks.front().is_some_and(|next| next.language == "text") {
            let promised = self.take("text");
            let mut parts = promised.split(['…', '\n']).map(str::trim);
            let rest = parts.try_fold(said.as_str(), |rest, part| Some(rest.split_once(part)?.1));
            assert!(rest.is_some(), "{commands}does not print {promised:?}, but: {said}");
        }
    }

    /// Starts the next block in a terminal of its own, behind `wrapper`.
    pub(super) fn start(&mut self, log: &str, wrapper: &str) -> Process {
        let command = self.take("sh");
        assert!(command.ends_with(KEEPS_RUNNING), "{command}");
        self.world.start(HOST, log, &format!(". ./env\nexec {wrapper} {command}"))
    }

    pub(super) fn take(&mut self, language: &str) -> String {
        let block = self.blocks.pop_front().expect("the guide has ended");
        assert_eq!(block.language, language, "{}", block.text);
        block.text
    }

    /// Pastes all that is left.
    pub(super) fn finish(mut self) {
        self.paste();
        assert_eq!(self.blocks.front().map(|block| &block.text), None, "this was not run");
    }
}
