//! What a module's archive, or its `go.mod` alone, says of it.

use std::fs;

use gossamer_format::{About, File, Result, archive, xml};

use super::content::directives;

pub(super) fn read(file: &File, body: &mut fs::File) -> Result<About> {
    let mut about = About::default();
    let mut go_mod = String::new();
    if file.name.ends_with(".mod") {
        go_mod = xml::decode(body)?;
    } else {
        let root = format!("{}@{}/", file.package, file.version);
        archive::zip(body, &mut |member| {
            match member.path.strip_prefix(&root).unwrap_or_default() {
                "go.mod" => go_mod = xml::decode(member.content)?,
                name => about.consider_readme(name, member.content)?,
            }
            Ok(())
        })?;
    }
    directives(&go_mod, "require").for_each(|words| about.depend("Requires", &words.join(" ")));
    Ok(about)
}
