//! Finds and inserts elements in XML, and leaves the rest of its text as it is. Pure.

use std::ops::Range;

use anyhow::Context as _;
use quick_xml::Reader;
use quick_xml::events::Event;

pub(super) struct Element {
    /// Such as `settings/servers/server`.
    pub(super) path: String,
    /// Its attribute of that name.
    pub(super) key: String,
    pub(super) whole: Range<usize>,
    /// None for `<servers/>`.
    pub(super) content: Option<Range<usize>>,
}

impl Element {
    pub(super) fn remove_from(&self, text: &mut String) {
        text.replace_range(before_space(text, self.whole.start)..self.whole.end, "");
    }
}

pub(super) fn prepend(text: &mut String, path: &str, new: &str) -> anyhow::Result<()> {
    insert(text, path, new, |_, content| content.start)
}

pub(super) fn append(text: &mut String, path: &str, new: &str) -> anyhow::Result<()> {
    insert(text, path, new, |text, content| before_space(text, content.end))
}

fn before_space(text: &str, position: usize) -> usize {
    text.get(..position).unwrap_or_default().trim_end().len()
}

fn insert(
    text: &mut String,
    path: &str,
    new: &str,
    place: fn(&str, Range<usize>) -> usize,
) -> anyhow::Result<()> {
    let parent = elements(text)?
        .into_iter()
        .find(|element| element.path == path)
        .with_context(|| format!("it has no <{path}>"))?;
    let name = path.rsplit('/').next().unwrap_or(path);
    match parent.content {
        Some(content) => text.insert_str(place(text, content), new),
        None => {
            text.replace_range(parent.whole.end - "/>".len()..parent.whole.end, &format!(">{new}\n</{name}>"))
        }
    }
    Ok(())
}

pub(super) fn elements(text: &str) -> anyhow::Result<Vec<Element>> {
    let mut reader = Reader::from_str(text);
    let mut open = Vec::<Element>::new();
    let mut all = Vec::new();
    loop {
        let start = usize::try_from(reader.buffer_position())?;
        let event = reader.read_event()?;
        let end = usize::try_from(reader.buffer_position())?;
        if let Event::Start(tag) | Event::Empty(tag) = &event {
            let name = tag.name().into_inner();
            let path = open.last().map_or(name.to_string(), |parent| format!("{}/{name}", parent.path));
            let key = tag.try_get_attribute("key")?.map(|key| key.value.into_owned());
            let list = if matches!(event, Event::Empty(_)) { &mut all } else { &mut open };
            list.push(Element { path, key: key.unwrap_or_default(), whole: start..end, content: None });
        } else if matches!(event, Event::End(_)) {
            all.extend(open.pop().map(|tag| Element {
                whole: tag.whole.start..end,
                content: Some(tag.whole.end..start),
                ..tag
            }));
        } else if event == Event::Eof {
            anyhow::ensure!(open.is_empty(), "it is cut off");
            return Ok(all);
        }
    }
}
