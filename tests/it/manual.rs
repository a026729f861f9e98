//! Takes commands and samples from the manual's pages, for tests that run them as they are printed.

mod commands;

const DOCS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs");

pub(crate) fn page(name: &str) -> String {
    std::fs::read_to_string(format!("{DOCS}/{name}.md")).unwrap()
}

/// The blocks of a page that are for a shell. A test names each, so that a new block cannot stay untested.
#[track_caller]
pub(crate) fn blocks<const N: usize>(name: &str) -> [String; N] {
    let page = page(name);
    let blocks = page.split("```").skip(1).step_by(2).filter_map(|block| block.split_once('\n'));
    let scripts = blocks.filter(|(language, _)| ["sh", "shell"].contains(language));
    Vec::from_iter(scripts.map(|(_, script)| script.to_owned())).try_into().unwrap()
}

/// The commands of a block, for a test that acts between them.
#[track_caller]
pub(crate) fn lines<const N: usize>(block: &str) -> [&str; N] {
    Vec::from_iter(block.lines().filter(|line| !line.is_empty())).try_into().unwrap()
}

/// The first block of a page in this language.
pub(crate) fn sample(name: &str, language: &str) -> String {
    page(name).split(&format!("```{language}\n")).nth(1).unwrap().split("```").next().unwrap().to_owned()
}
