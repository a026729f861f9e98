//! Credentials by host, in the netrc format of curl and ftp. Pure.

use std::fmt;

/// A user and a password. Never printed.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Login {
    pub user: String,
    pub password: String,
}

/// The entries of a file, with their hosts. That of `default` has none.
#[derive(Debug, Default)]
pub(crate) struct Netrc(Vec<(Option<String>, Login)>);

impl Netrc {
    pub(crate) fn parse(text: &str) -> Self {
        let (mut entries, mut words) = (Vec::<(_, Login)>::new(), text.lines().flat_map(words));
        while let Some(word) = words.next() {
            match word.as_str() {
                "machine" => entries.push((Some(words.next().unwrap_or_default()), Login::default())),
                "default" => entries.push((None, Login::default())),
                "login" | "password" | "account" => {
                    let value = words.next().unwrap_or_default();
                    match (word.as_str(), entries.last_mut()) {
                        ("login", Some((_, login))) => login.user = value,
                        ("password", Some((_, login))) => login.password = value,
                        _ => {}
                    }
                }
                _ => {}
            }
        }
        Self(entries)
    }

    pub(crate) fn of(&self, host: &str) -> Option<&Login> {
        let host = host.trim_matches(['[', ']']);
        let is_it = |name: &String| name.trim_matches(['[', ']']).eq_ignore_ascii_case(host);
        self.0.iter().find(|(name, _)| name.as_ref().is_some_and(is_it)).map(|(_, login)| login)
    }

    pub(crate) fn fallback(&self) -> Option<&Login> {
        self.0.iter().find(|(name, _)| name.is_none()).map(|(_, login)| login)
    }
}

/// A word in double quotes may have spaces, and a backslash in it escapes the next character.
fn words(line: &str) -> Vec<String> {
    let (mut words, mut letters) = (Vec::<String>::new(), line.chars());
    while let Some(first) = letters.find(|letter| !letter.is_whitespace()) {
        if first == '#' && words.last().is_none_or(|last| last != "password") {
            break;
        }
        let mut word = String::new();
        if first == '"' {
            while let Some(letter) = letters.next().filter(|letter| *letter != '"') {
                word.extend(if letter == '\\' { letters.next() } else { Some(letter) });
            }
        } else {
            word.push(first);
            word.extend(letters.by_ref().take_while(|letter| !letter.is_whitespace()));
        }
        words.push(word);
    }
    words
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Login(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_host_has_its_own_password() {
        let netrc = Netrc::parse(
            "# machine c.example login no password no\r\ndefault login any password one\r\n\
             machine a.example login me password \"x \\\"y\" # mine\nmachine B.example\n  login you password #z\n",
        );
        let password = |host| netrc.of(host).map(|login| login.password.as_str());
        assert_eq!(["a.example", "b.example", "c.example"].map(password), [Some("x \"y"), Some("#z"), None]);
        assert_eq!(netrc.fallback().unwrap().user, "any");
        assert!(!format!("{netrc:?}").contains('z'));
    }
}
