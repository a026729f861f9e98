//! What a package's control file says of it.

use std::fs;

use gossamer_format::{About, Readme, Result};

use super::deb;

pub(super) fn read(body: &mut fs::File) -> Result<About> {
    let control = deb::control(body)?;
    let mut lines = control.get("Description").lines();
    let mut about = About { description: lines.next().unwrap_or_default().to_owned(), ..About::default() };
    let long: Vec<_> = lines.map(|line| if line.trim() == "." { "" } else { line }).collect();
    about.readme = Some(Readme::read(long.join("\n").as_bytes(), false)?);
    about.link("Homepage", control.get("Homepage"));
    about.keywords.extend(control.get("Section").split_whitespace().map(str::to_owned));
    for kind in ["Pre-Depends", "Depends", "Recommends", "Suggests"] {
        control.get(kind).split_terminator(',').for_each(|dependency| about.depend(kind, dependency));
    }
    Ok(about)
}
