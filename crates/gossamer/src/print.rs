//! Printing results: aligned tables for people, JSON for programs.

mod visible;

use std::fmt::Arguments;
use std::io::{ErrorKind, Write as _};
use std::process::exit;

use serde::Serialize;

pub(crate) use visible::visible;

/// Like std's `println`, but exits quietly if standard output is closed, as in `gossamer events list | head`.
macro_rules! println {
    () => { $crate::print::write(format_args!("\n")) };
    ($($text:tt)*) => { $crate::print::write(format_args!("{}\n", format_args!($($text)*))) };
}

/// Like `println`, without the line break.
macro_rules! print {
    ($($text:tt)*) => { $crate::print::write(format_args!($($text)*)) };
}

/// Writes to standard output. If that is closed, exits, since no further output could be read.
pub(crate) fn write(text: Arguments<'_>) {
    if let Err(error) = std::io::stdout().write_fmt(text) {
        exit(i32::from(error.kind() != ErrorKind::BrokenPipe));
    }
}

/// Prints `value` as one JSON document.
pub(crate) fn json(value: &impl Serialize) -> anyhow::Result<()> {
    println!("{}", serde_json::to_string_pretty(value)?);
    Ok(())
}

/// Prints `value` as JSON on one line, for a program that waits for it.
pub(crate) fn json_line(value: &impl Serialize) -> anyhow::Result<()> {
    println!("{}", serde_json::to_string(value)?);
    Ok(())
}

/// Prints `rows` under `head`, with aligned columns.
pub(crate) fn table<const N: usize>(head: [&str; N], rows: &[[String; N]]) {
    let rows: Vec<_> = rows.iter().map(|row| row.each_ref().map(|cell| visible(cell).into_owned())).collect();
    let mut widths = head.map(str::len);
    for row in &rows {
        for (width, cell) in widths.iter_mut().zip(row) {
            *width = (*width).max(cell.chars().count());
        }
    }
    println!("{}", line(head, widths));
    for row in rows {
        println!("{}", line(row.each_ref().map(String::as_str), widths));
    }
}

fn line<const N: usize>(cells: [&str; N], widths: [usize; N]) -> String {
    let mut text = String::new();
    for (cell, width) in cells.into_iter().zip(widths) {
        text.push_str(cell);
        text.extend(std::iter::repeat_n(' ', (width + 2).saturating_sub(cell.chars().count())));
    }
    text.truncate(text.trim_end().len());
    text
}
