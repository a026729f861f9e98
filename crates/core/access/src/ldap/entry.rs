//! What an entry says of a user or a group. Pure.

use std::collections::HashMap;

use super::Kind;

/// As for a token's subject and groups.
const NAME_BYTES_MAX: usize = 256;

const DAY_SECONDS: i64 = 24 * 60 * 60;

/// Active Directory counts tenths of microseconds since 1601.
const TICKS_PER_SECOND: i64 = 10_000_000;
const SECONDS_FROM_1601_TO_1970: i64 = 11_644_473_600;

/// Bits of `userAccountControl` and of its computed counterpart.
const ACCOUNT_DISABLED: i64 = 0x2;
const LOCKED_OUT: i64 = 0x10;

/// In `pwdAccountLockedTime`, what only an administrator sets. Anybody can cause another value with wrong passwords.
const LOCKED_FOR_GOOD: &str = "000001010000Z";

const OPENLDAP_USER: &[&str] = &[
    "entryUUID",
    "uid",
    "gidNumber",
    "nsAccountLock",
    "shadowExpire",
    "modifyTimestamp",
    "entryCSN",
    "pwdAccountLockedTime",
    "pwdChangedTime",
    "pwdFailureTime",
];

const ACTIVE_DIRECTORY_USER: &[&str] = &[
    "objectGUID",
    "objectSid",
    "primaryGroupID",
    "userAccountControl",
    "accountExpires",
    "msDS-User-Account-Control-Computed",
    "pwdLastSet",
    "badPwdCount",
];

#[derive(Clone, Debug, Default)]
pub(super) struct Entry {
    pub(super) dn: String,
    /// By the attribute's name in lower case.
    pub(super) values: HashMap<String, Vec<Vec<u8>>>,
}

/// What tells whether a rejected password may have become right, and whether sending it could lock the account.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct PasswordState {
    /// When the password was set, if the directory says so.
    pub(super) changed: Option<String>,
    /// Changes with anything in the entry.
    pub(super) modified: Option<String>,
    /// Whether the directory has counted wrong passwords since the last right one.
    pub(super) has_failures: bool,
    pub(super) is_locked: bool,
}

/// Whether a user of a directory can have this name. Servers ignore spaces around it, so it would have many spellings.
pub fn is_name(name: &str) -> bool {
    is_group_name(name) && name == name.trim() && !name.contains(['/', '*', ':'])
}

/// A letter stays if its lower case is several, as that of `İ` is. Servers would not find the entry by those.
pub fn lower_case(name: &str) -> String {
    let lower = |letter: char| {
        let mut lower = letter.to_lowercase();
        lower.next().filter(|_| lower.next().is_none()).unwrap_or(letter)
    };
    name.chars().map(lower).collect()
}

/// Rules read `company//dev` as `company/dev`, which is another group.
fn is_group_name(name: &str) -> bool {
    let is_like_path = name.starts_with('/') || name.contains("//");
    (1..=NAME_BYTES_MAX).contains(&name.len()) && !name.chars().any(char::is_control) && !is_like_path
}

impl Kind {
    /// Besides the one with the name.
    pub(super) fn user_attributes(self) -> &'static [&'static str] {
        match self {
            Self::Openldap => OPENLDAP_USER,
            Self::ActiveDirectory => ACTIVE_DIRECTORY_USER,
        }
    }

    /// In Active Directory, only `sAMAccountName` is unique in the domain.
    pub(super) fn group_attribute(self) -> &'static str {
        match self {
            Self::Openldap => "cn",
            Self::ActiveDirectory => "sAMAccountName",
        }
    }

    /// Without them, a user who has left could not be told from one who has not.
    pub(super) fn needed_attributes(self) -> &'static [&'static str] {
        match self {
            Self::Openldap => &["entryUUID"],
            Self::ActiveDirectory => &["objectGUID", "userAccountControl"],
        }
    }
}

impl From<ldap3::SearchEntry> for Entry {
    fn from(ldap3::SearchEntry { dn, attrs, bin_attrs }: ldap3::SearchEntry) -> Self {
        // A UUID is among the texts if its bytes happen to be UTF-8.
        let texts =
            attrs.into_iter().map(|(name, all)| (name, all.into_iter().map(String::into_bytes).collect()));
        let values = texts.chain(bin_attrs).map(|(name, all)| (name.to_ascii_lowercase(), all)).collect();
        Self { dn, values }
    }
}

impl Entry {
    pub(super) fn bytes(&self, attribute: &str) -> Option<&[u8]> {
        self.all(attribute).next()
    }

    pub(super) fn number(&self, attribute: &str) -> Option<i64> {
        self.text(attribute)?.parse().ok()
    }

    /// The attribute's value that is in the DN, or else its lowest, so that an alias gives no second name.
    pub(super) fn name(&self, attribute: &str) -> Option<&str> {
        let texts = || self.all(attribute).filter_map(|value| str::from_utf8(value).ok());
        let dn = self.dn.to_lowercase();
        let is_in_dn = |value: &&str| {
            let begin = format!("{attribute}={},", ldap3::dn_escape(*value));
            dn.starts_with(&begin.to_lowercase())
        };
        texts().find(is_in_dn).or_else(|| texts().min())
    }

    /// None if no rule could name the group.
    pub(super) fn group_name(&self, kind: Kind) -> Option<String> {
        self.name(kind.group_attribute()).map(lower_case).filter(|name| is_group_name(name))
    }

    /// In hexadecimal.
    pub(super) fn id(&self, kind: Kind) -> String {
        match kind {
            Kind::Openldap => {
                self.text("entryUUID").unwrap_or_default().to_ascii_lowercase().replace('-', "")
            }
            Kind::ActiveDirectory => hex(self.bytes("objectGUID").unwrap_or_default(), ""),
        }
    }

    /// `now` is in seconds since 1970.
    pub(super) fn why_disabled(&self, now: i64) -> Option<&'static str> {
        let has_passed = |attribute, now| self.number(attribute).is_some_and(|end| (1..=now).contains(&end));
        let ticks = (now + SECONDS_FROM_1601_TO_1970).saturating_mul(TICKS_PER_SECOND);
        let reasons = [
            (self.has_bit("userAccountControl", ACCOUNT_DISABLED), "is disabled (userAccountControl)"),
            (has_passed("accountExpires", ticks), "has expired (accountExpires)"),
            (
                self.text("pwdAccountLockedTime") == Some(LOCKED_FOR_GOOD),
                "is disabled (pwdAccountLockedTime)",
            ),
            (
                self.text("nsAccountLock").is_some_and(|it| it.eq_ignore_ascii_case("true")),
                "is disabled (nsAccountLock)",
            ),
            (has_passed("shadowExpire", now / DAY_SECONDS), "has expired (shadowExpire)"),
        ];
        reasons.into_iter().find(|(applies, _)| *applies).map(|(_, reason)| reason)
    }

    pub(super) fn password_state(&self) -> PasswordState {
        let first = |attributes: [&str; 2]| attributes.iter().find_map(|it| self.text(it)).map(str::to_owned);
        PasswordState {
            changed: first(["pwdChangedTime", "pwdLastSet"]),
            modified: first(["entryCSN", "modifyTimestamp"]),
            has_failures: self.bytes("pwdFailureTime").is_some() || self.number("badPwdCount") > Some(0),
            is_locked: self.bytes("pwdAccountLockedTime").is_some()
                || self.has_bit("msDS-User-Account-Control-Computed", LOCKED_OUT),
        }
    }

    fn all(&self, attribute: &str) -> impl Iterator<Item = &[u8]> + use<'_> {
        self.values.get(&attribute.to_ascii_lowercase()).into_iter().flatten().map(Vec::as_slice)
    }

    fn text(&self, attribute: &str) -> Option<&str> {
        str::from_utf8(self.bytes(attribute)?).ok()
    }

    fn has_bit(&self, attribute: &str, bit: i64) -> bool {
        self.number(attribute).is_some_and(|bits| bits & bit != 0)
    }
}

/// Two digits for each byte, after `prefix`.
pub(super) fn hex(bytes: &[u8], prefix: &str) -> String {
    bytes.iter().map(|byte| format!("{prefix}{byte:02x}")).collect::<Vec<_>>().concat()
}
