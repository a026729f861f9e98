//! Changes the entries of Maven's `settings.xml`, and leaves the rest of its text as it is. Pure.

use quick_xml::escape::escape;

use super::xml::{Element, elements, prepend};

/// A repository as Maven is to use it.
pub(super) struct Repository<'a> {
    pub(super) id: &'a str,
    pub(super) url: &'a str,
    pub(super) password: Option<&'a str>,
    pub(super) role: Role,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// It has only its own packages, and is asked besides the others.
    Added,
    /// It takes the place of Maven's default repository.
    Central,
    /// It would serve what the one in that place withholds, so a build must name its profile.
    Inactive,
}

pub(super) fn add(
    text: &mut String,
    Repository { id, url, password, role }: &Repository<'_>,
) -> anyhow::Result<()> {
    if text.trim().is_empty() {
        "<settings>\n</settings>\n".clone_into(text);
    }
    let former = mirror_of_central(text)?.filter(|_| *role == Role::Central);
    if let Some(former) = former.as_ref().and_then(|mirror| mirror.strip_suffix("-central")) {
        remove(text, "activeProfile", former)?;
    }
    let url = escape(*url);
    let central = format!("{id}-central");
    // As its own mirror, it is taken neither by a mirror of `*` nor by Maven's ban on plain HTTP.
    for (mirror, of) in
        [(*id, *id)].into_iter().chain((*role == Role::Central).then_some((central.as_str(), "central")))
    {
        put(text, "mirror", mirror, &format!("<id>{mirror}</id><mirrorOf>{of}</mirrorOf><url>{url}</url>"))?;
        if let Some(password) = password.map(escape) {
            put(
                text,
                "server",
                mirror,
                &format!("<id>{mirror}</id><username>token</username><password>{password}</password>"),
            )?;
        }
    }
    let place = format!("<id>{id}</id><url>{url}</url>");
    let profile = format!(
        "\n      <id>{id}</id>\n      <repositories><repository>{place}</repository></repositories>\
         \n      <pluginRepositories><pluginRepository>{place}</pluginRepository></pluginRepositories>\n    "
    );
    put(text, "profile", id, &profile)?;
    if *role == Role::Inactive {
        remove(text, "activeProfile", id)
    } else {
        put(text, "activeProfile", id, id)
    }
}

/// The id of the mirror that Maven takes for its default repository.
pub(super) fn mirror_of_central(text: &str) -> anyhow::Result<Option<String>> {
    let all = elements(text)?;
    let mirrors = || all.iter().filter(|element| element.path == "settings/mirrors/mirror");
    let of = |mirror| field(text, &all, mirror, "/mirrorOf");
    let is_wide =
        |mirror| of(mirror).split(',').any(|one| ["central", "*", "external:*"].contains(&one.trim()));
    let taken = mirrors()
        .find(|mirror| of(mirror) == "central")
        .or_else(|| mirrors().find(|mirror| is_wide(*mirror)));
    Ok(taken.map(|mirror| field(text, &all, mirror, "/id").to_owned()))
}

/// Replaces the entry with this id. It becomes the first of its list, since the first mirror counts.
fn put(text: &mut String, name: &str, id: &str, content: &str) -> anyhow::Result<()> {
    let list = format!("settings/{name}s");
    remove(text, name, id)?;
    if elements(text)?.iter().all(|element| element.path != list) {
        prepend(text, "settings", &format!("\n  <{name}s>\n  </{name}s>"))?;
    }
    prepend(text, &list, &format!("\n    <{name}>{content}</{name}>"))
}

fn remove(text: &mut String, name: &str, id: &str) -> anyhow::Result<()> {
    let all = elements(text)?;
    let has_id = |entry| [field(text, &all, entry, "/id"), field(text, &all, entry, "")].contains(&id);
    if let Some(old) =
        all.iter().find(|entry| entry.path == format!("settings/{name}s/{name}") && has_id(*entry))
    {
        old.remove_from(text);
    }
    Ok(())
}

/// The text at a path below `parent`.
fn field<'a>(text: &'a str, all: &[Element], parent: &Element, below: &str) -> &'a str {
    let is_it = |it: &&Element| {
        parent.whole.contains(&it.whole.start) && it.path.strip_prefix(&parent.path) == Some(below)
    };
    all.iter().find(is_it).and_then(|it| text.get(it.content.clone()?)).unwrap_or_default().trim()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_there_stays_and_a_second_run_replaces_the_first() {
        let own = "<!-- <servers> --><mirrors><mirror><id>old</id><mirrorOf>*</mirrorOf></mirror></mirrors>";
        let used = format!("<?xml version=\"1.0\"?>\n<settings xmlns=\"x\"><servers/>{own}</settings>");
        assert_eq!(mirror_of_central(&used).unwrap().as_deref(), Some("old"));
        for before in ["", "<settings a=\"b\"/>", &used] {
            let mut text = before.to_owned();
            for (id, password) in [("a", "first"), ("b", "other"), ("a", "second")] {
                add(
                    &mut text,
                    &Repository {
                        id,
                        url: "u?&",
                        password: Some(password),
                        role: if id == "b" { Role::Central } else { Role::Inactive },
                    },
                )
                .unwrap();
            }
            assert_eq!(
                ["first", "second", "other", "<profile>"].map(|word| text.matches(word).count()),
                [0, 1, 2, 2],
                "{text}"
            );
            assert_eq!(mirror_of_central(&text).unwrap().as_deref(), Some("b-central"));
            assert_eq!(text.matches("<activeProfile>").count(), 1);
            for kept in ["<!-- <servers> -->", "<id>old</id>"] {
                assert_eq!(text.contains(kept), before.contains(kept));
            }
        }
        for broken in ["<settings>", "<project/>", "<settings></a>"] {
            add(&mut broken.to_owned(), &Repository { id: "a", url: "", password: None, role: Role::Added })
                .unwrap_err();
        }
    }
}
