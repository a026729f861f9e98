//! Translates between settings and the properties in which yum, ostree and mirror store them.
//!
//! The first source is the upstream, and the schedule is `refresh_seconds`. Every other property is an option.

mod options;

use serde_json::{Map, Value, json};

use crate::{Invalid, Settings};
use options::{MIRROR, MORE_UPSTREAMS, Place, Property};

type Fields = Map<String, Value>;

const SCHEDULE: &str = "sync_every_seconds";

/// The settings that these kinds have.
const KEYS: [&str; 3] = ["upstream", "refresh_seconds", "options"];

/// A kind of repository that copies its whole upstream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MirrorKind {
    Yum,
    Ostree,
    /// The plugin `mirror`, for trees of files.
    Tree,
}

impl MirrorKind {
    /// The kind of a repository, or of one of its parts, by its long name.
    pub fn of(repository: &str) -> Option<Self> {
        let (plugin, _) = repository.strip_prefix("artifacts/")?.split_once('/')?;
        [Self::Yum, Self::Ostree, Self::Tree].into_iter().find(|kind| kind.plugin() == plugin)
    }

    pub fn plugin(self) -> &'static str {
        match self {
            Self::Yum => "yum",
            Self::Ostree => "ostree",
            Self::Tree => "mirror",
        }
    }

    /// The part of a repository to which its properties are pushed.
    pub(crate) fn part(self) -> &'static str {
        if self == Self::Yum { "repodata" } else { "settings" }
    }

    /// Reads what a client has sent.
    pub fn parse(self, mut fields: Fields) -> Result<Settings, Invalid> {
        if let Some(key) = fields.keys().find(|key| !KEYS.contains(&key.as_str())) {
            return Err(Invalid::Unsupported { kind: self.plugin(), key: key.clone() });
        }
        fields.entry("refresh_seconds").or_insert(0.into());
        let settings: Settings = serde_json::from_value(fields.into()).map_err(Invalid::Json)?;
        let known: Vec<_> = options::of(self).iter().map(|property| property.name).collect();
        match settings.options.keys().find(|name| !known.contains(&name.as_str())) {
            Some(name) => Err(Invalid::UnknownOption { kind: self.plugin(), name: name.clone(), known }),
            None => Ok(settings),
        }
    }

    /// The settings in these properties, as clients get them.
    pub fn shown(self, properties: &Value) -> Fields {
        let mut fields = json!(self.read(properties)).as_object().cloned().unwrap_or_default();
        fields.retain(|key, _| KEYS.contains(&key.as_str()));
        fields
    }

    pub fn defaults(self) -> Fields {
        self.shown(&Value::Null)
    }

    /// The settings that are in effect. The URLs and the schedule that a former mirror still stores are not.
    pub fn read(self, properties: &Value) -> Settings {
        let sources = self.sources(properties);
        let first = sources.first().unwrap_or(&Value::Null);
        let url = self.url_key().map_or(Some(first), |key| first.get(key));
        let sync = match self {
            _ if sources.is_empty() => &Value::Null,
            Self::Ostree => properties.get("sync").unwrap_or(&Value::Null),
            Self::Yum | Self::Tree => properties,
        };
        let seconds = sync.get(SCHEDULE).and_then(Value::as_u64).unwrap_or_default();
        let mut settings = Settings {
            upstream: url.and_then(Value::as_str).map(str::to_owned),
            refresh_seconds: seconds.try_into().unwrap_or(u32::MAX),
            ..Settings::default()
        };
        let others = json!(sources.get(1..));
        for property in options::of(self) {
            let value = match property.place {
                Place::Top => properties.get(property.name),
                Place::Source => first.get(property.name),
                Place::Sync => sync.get(property.name),
                Place::OtherSources => Some(&others),
            };
            if let Some(text) = value.and_then(|value| property.text(value)) {
                settings.options.insert(property.name.to_owned(), text);
            }
        }
        if settings.upstream.is_some() {
            settings.options.remove(MIRROR);
        }
        settings
    }

    /// The properties that replace the `stored` ones. The plugin checks their values.
    pub fn write(self, settings: &Settings, stored: &Value) -> Result<Value, Invalid> {
        let mut top = self.fields(settings, Place::Top)?;
        let Some(url) = &settings.upstream else {
            let before = self.read(stored);
            self.check_without_upstream(settings, &before)?;
            // The format's own calls can make a former mirror follow its URLs again.
            if before.upstream.is_none() && top.get(MIRROR) != Some(&json!(true)) {
                for key in [self.sources_key(), SCHEDULE] {
                    top.extend(stored.get(key).map(|value| (key.to_owned(), value.clone())));
                }
            }
            return Ok(top.into());
        };
        let mut first = self.fields(settings, Place::Source)?;
        if self == Self::Ostree {
            let mut sync = self.fields(settings, Place::Sync)?;
            sync.insert("remote".to_owned(), first.entry("name").or_insert(options::REMOTE.into()).clone());
            sync.insert(SCHEDULE.to_owned(), settings.refresh_seconds.into());
            top.insert("sync".to_owned(), sync.into());
        } else if *top.entry(MIRROR).or_insert(true.into()) == true {
            top.insert(SCHEDULE.to_owned(), settings.refresh_seconds.into());
        } else {
            return Err(Invalid::OptionValue { name: MIRROR, expected: "true while there is an upstream" });
        }
        let mut sources = match self.url_key() {
            Some(key) => {
                first.insert(key.to_owned(), json!(url));
                vec![first.into()]
            }
            None => vec![json!(url)],
        };
        if let Some(Value::Array(others)) = self.fields(settings, Place::OtherSources)?.remove(MORE_UPSTREAMS)
        {
            sources.extend(others);
        }
        top.insert(self.sources_key().to_owned(), sources.into());
        Ok(top.into())
    }

    /// What belongs to an upstream goes with it, but a new value would be lost in silence.
    fn check_without_upstream(self, settings: &Settings, before: &Settings) -> Result<(), Invalid> {
        if ![0, before.refresh_seconds].contains(&settings.refresh_seconds) {
            return Err(Invalid::NeedsUpstream("a schedule"));
        }
        for Property { name, .. } in options::of(self).iter().filter(|property| property.place != Place::Top)
        {
            let given = settings.options.get(*name);
            if given.is_some() && given != before.options.get(*name) {
                return Err(Invalid::NeedsUpstream(name));
            }
        }
        Ok(())
    }

    /// The options that are stored in this place.
    fn fields(self, settings: &Settings, place: Place) -> Result<Fields, Invalid> {
        let mut fields = Fields::new();
        for property in options::of(self).iter().filter(|property| property.place == place) {
            if let Some(text) = settings.options.get(property.name) {
                fields.insert(property.name.to_owned(), property.value(text)?);
            }
        }
        Ok(fields)
    }

    /// The sources that are in use. The remote that an OSTree repository syncs from comes first.
    fn sources(self, properties: &Value) -> Vec<Value> {
        let mut sources =
            properties.get(self.sources_key()).and_then(Value::as_array).cloned().unwrap_or_default();
        if self == Self::Ostree {
            sources.sort_by_key(|remote| remote.get("name") != properties.pointer("/sync/remote"));
        } else if properties.get(MIRROR) != Some(&json!(true)) {
            sources.clear();
        }
        sources
    }

    fn sources_key(self) -> &'static str {
        match self {
            Self::Yum => "mirror_urls",
            Self::Ostree => "remotes",
            Self::Tree => "mirror_configs",
        }
    }

    /// A source of yum is its URL alone.
    fn url_key(self) -> Option<&'static str> {
        match self {
            Self::Yum => None,
            Self::Ostree => Some("remote_url"),
            Self::Tree => Some("url"),
        }
    }
}
