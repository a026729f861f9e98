//! The few teams, people, repositories and versions of a simulation. There are so few that actions keep meeting.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Declares an enum without fields, with the list of its values and the word by which commands name each.
macro_rules! words {
    ($(#[$about:meta])* $name:ident { $($(#[$note:meta])* $value:ident = $word:literal,)* }) => {
        $(#[$about])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        pub enum $name { $($(#[$note])* $value,)* }

        impl $name {
            pub const ALL: &[Self] = &[$(Self::$value),*];
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(match self { $(Self::$value => $word,)* })
            }
        }
    };
}

pub(crate) use words;

words!(Kind { Image = "image", Npm = "npm", Maven = "maven", Pypi = "pypi", Yum = "yum", Static = "static", });
words!(Team { Shop = "shop", Web = "web", });
words!(Role { Reader = "reader", Developer = "developer", Maintainer = "maintainer", Owner = "owner", });
words!(Package { Lib = "lib", Ui = "ui", });
words!(Version { V1 = "1.1.0", V2 = "1.2.0", V3 = "1.3.0", });

words!(Who {
    Admin = "admin",
    Ann = "ann",
    Bob = "bob",
    Eve = "eve",
    Visitor = "anonymous",
    /// Has a token of the team `web`, in which it is a developer. Among readers, it stands for its whole team.
    Robot = "team/web",
});

words!(
    /// What an access rule grants.
    Grant { Pull = "pull", Create = "pull,create", Push = "pull,push", Delete = "pull,delete", All = "*", }
);

words!(
    /// How an attachment names its subject.
    Form { Referrer = "referrer", Tag = "cosign tag", }
);

words!(
    /// A pattern for some repositories of one kind. Only the last one is not within the team `shop`.
    Pattern { Beside = "beside", Below = "below", Wide = "wide", }
);

words!(
    /// One of the repositories that a kind has.
    Place {
        /// The only one that gets an upstream.
        Shop = "shop",
        /// Below `Shop`, with the name of one of its parts.
        Nested = "shop/",
        Prod = "shop-prod",
        Snapshot = "shop-snap",
        Web = "web",
        Group = "web-all",
        /// A cache of images, or a mirror of RPMs. It is not among the repositories that users fill.
        Follower = "public/os",
    }
);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Repo(pub Kind, pub Place);

/// A version of a package. Of images, the version is a tag, and the package is always the first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Item(pub Package, pub Version);

/// Tells apart the contents that one name can have.
pub type Build = u8;

/// The bytes of a file, of an image's layer or of an attachment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Blob {
    pub kind: Kind,
    /// None if the bytes do not depend on their name, so that several names can share them.
    pub item: Option<Item>,
    pub build: Build,
    pub attachment: Option<Form>,
}

/// The repositories that a guard or a clean-up is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Scope {
    Team(Team),
    Repo(Repo),
    Pattern(Kind, Pattern),
}

impl Kind {
    pub fn places(self) -> Vec<Place> {
        let lacking = if self.can_include() { None } else { Some(Place::Group) };
        let is_flat = matches!(self, Self::Npm | Self::Maven);
        let exists = |place: &Place| Some(*place) != lacking && !(is_flat && *place == Place::Nested);
        Place::ALL.iter().copied().filter(exists).filter(|place| *place != Place::Follower).collect()
    }

    pub fn repos(self) -> Vec<Repo> {
        self.places().into_iter().map(|place| Repo(self, place)).collect()
    }

    pub fn packages(self) -> &'static [Package] {
        if self == Self::Image { &[Package::Lib] } else { Package::ALL }
    }

    pub fn items(self) -> Vec<Item> {
        self.packages().iter().flat_map(|package| package.items()).collect()
    }

    /// The builds that users publish. Those of upstreams follow them.
    pub fn builds(self) -> std::ops::Range<Build> {
        match self {
            Self::Image => 0..6,
            Self::Static => 0..4,
            Self::Npm | Self::Maven | Self::Pypi | Self::Yum => 0..2,
        }
    }

    pub fn can_include(self) -> bool {
        self.has_groups() || self == Self::Image
    }

    /// Of packages. Those of images have rules of their own.
    pub fn has_groups(self) -> bool {
        matches!(self, Self::Npm | Self::Maven | Self::Pypi)
    }

    pub fn has_released_names(self) -> bool {
        self.has_groups() || self == Self::Yum
    }

    pub fn has_upstream(self) -> bool {
        self.has_groups() || self == Self::Static
    }

    pub fn has_follower(self) -> bool {
        matches!(self, Self::Image | Self::Yum)
    }

    pub fn has_blocks(self) -> bool {
        self.can_include() || self == Self::Yum
    }
}

/// The images that this one lists. The last two builds of images are indexes, which share a platform.
pub fn platforms(kind: Kind, build: Build) -> &'static [Build] {
    match (kind, build) {
        (Kind::Image, 4) => &[0, 1],
        (Kind::Image, 5) => &[1, 2],
        _ => &[],
    }
}

impl Who {
    pub const USERS: &[Self] = &[Self::Ann, Self::Bob, Self::Eve];

    pub fn principal(self) -> String {
        if Self::USERS.contains(&self) { format!("user/{self}") } else { self.to_string() }
    }
}

impl Package {
    pub fn items(self) -> impl DoubleEndedIterator<Item = Item> {
        Version::ALL.iter().map(move |version| Item(self, *version))
    }
}

impl Item {
    /// For the blobs of images, which do not depend on their names.
    pub const ANY: Self = Self(Package::Lib, Version::V1);

    /// An advisory calls this package malware, so a guard against that has the effect of its block.
    pub const MALWARE: Self = Self(Package::Ui, Version::V3);
}

impl Repo {
    pub fn team(self) -> Team {
        if matches!(self.1, Place::Web | Place::Group) { Team::Web } else { Team::Shop }
    }

    pub fn beside(self, place: Place) -> Self {
        Self(self.0, place)
    }

    /// Itself, and the repository below its name.
    pub fn with_nested(self) -> Vec<Self> {
        let is_below = |other: &Self| self.1 == Place::Shop && other.1 == Place::Nested;
        self.0.repos().into_iter().filter(|other| *other == self || is_below(other)).collect()
    }

    /// The name in URLs and in the API.
    pub fn long(self) -> String {
        if self.0 == Kind::Image { self.to_string() } else { format!("artifacts/{self}") }
    }
}

impl fmt::Display for Repo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self(Kind::Image, Place::Nested) => f.write_str("shop/app/base"),
            Self(Kind::Image, Place::Follower) => f.write_str("hub/base"),
            Self(Kind::Image, Place::Prod) => f.write_str("shop/prod"),
            Self(Kind::Image, Place::Snapshot) => f.write_str("shop/snap"),
            Self(Kind::Image, place) => write!(f, "{place}/app"),
            Self(Kind::Pypi, Place::Nested) => f.write_str("pypi/shop/lib"),
            Self(Kind::Yum, Place::Nested) => f.write_str("yum/shop/packages"),
            Self(Kind::Static, Place::Nested) => f.write_str("static/shop/files"),
            Self(kind, place) => write!(f, "{kind}/{place}"),
        }
    }
}

impl Blob {
    pub fn of(kind: Kind, item: Item, build: Build) -> Self {
        let item = (!matches!(kind, Kind::Image | Kind::Static)).then_some(item);
        Self { kind, item, build, attachment: None }
    }

    /// An index has no layer.
    pub fn unless_index(kind: Kind, item: Item, build: Build) -> Option<Self> {
        platforms(kind, build).is_empty().then(|| Self::of(kind, item, build))
    }

    /// An image has the same attachment under each of its tags.
    pub fn attached(kind: Kind, item: Item, build: Build, form: Form) -> Self {
        Self { kind, item: (kind != Kind::Image).then_some(item), build, attachment: Some(form) }
    }
}

impl Pattern {
    pub fn text(self, kind: Kind) -> String {
        match (kind, self) {
            (Kind::Image, Self::Beside) => "shop/*".to_owned(),
            (Kind::Image, Self::Below) => "shop/app/**".to_owned(),
            (Kind::Image, Self::Wide) => "*/app".to_owned(),
            (_, Self::Beside) => format!("{kind}/shop-*"),
            (_, Self::Below) => format!("{kind}/shop/**"),
            (_, Self::Wide) => format!("{kind}/*"),
        }
    }

    /// Unlike an image, a format's repository is also covered by its name with `/**`.
    fn places(self, kind: Kind) -> &'static [Place] {
        match (kind, self) {
            (Kind::Image, Self::Beside) => &[Place::Shop, Place::Prod, Place::Snapshot],
            (Kind::Image, Self::Below) => &[Place::Nested],
            (Kind::Image, Self::Wide) => &[Place::Shop, Place::Web, Place::Group],
            (_, Self::Beside) => &[Place::Prod, Place::Snapshot],
            (_, Self::Below) => &[Place::Shop, Place::Nested],
            (_, Self::Wide) => &[Place::Shop, Place::Prod, Place::Snapshot, Place::Web, Place::Group],
        }
    }

    /// One repository that it covers.
    pub fn example(self, kind: Kind) -> Repo {
        Repo(kind, self.places(kind)[0])
    }

    pub fn covers(self, kind: Kind, repo: Repo) -> bool {
        repo.0 == kind && self.places(kind).contains(&repo.1)
    }
}

impl Scope {
    /// The repository whose tags its blocks of images name.
    pub fn images(self) -> Repo {
        match self {
            Self::Repo(repo) => repo,
            Self::Pattern(kind, pattern) => pattern.example(kind),
            Self::Team(Team::Shop) => Repo(Kind::Image, Place::Shop),
            Self::Team(Team::Web) => Repo(Kind::Image, Place::Web),
        }
    }

    pub fn covers(self, repo: Repo) -> bool {
        match self {
            Self::Team(team) => team == repo.team(),
            Self::Repo(own) => own == repo,
            Self::Pattern(kind, pattern) => pattern.covers(kind, repo),
        }
    }

    pub fn is_wide(self) -> bool {
        !matches!(self, Self::Repo(_))
    }
}
