//! Prints the tables of results, a row as soon as it is measured.

/// Prints cells under their column heads, each right-aligned.
pub(crate) fn row(cells: &[String]) {
    let line: Vec<String> = cells.iter().map(|cell| format!("{cell:>11}")).collect();
    println!("{}", line.join(" "));
}

pub(crate) fn head(cells: &[&str]) {
    row(&cells.iter().map(|cell| (*cell).to_owned()).collect::<Vec<_>>());
}
