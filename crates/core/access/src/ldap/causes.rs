//! What a server adds to "invalid credentials", which is its result for most refusals of a bind. Pure.

use ldap3::LdapResult;
use ldap3::asn1::{TagClass, parse_tag};
use ldap3::controls::{Control, RawControl};

/// Of draft-behera-ldap-password-policy, which OpenLDAP's overlay `ppolicy` follows.
const PASSWORD_POLICY: &str = "1.3.6.1.4.1.42.2.27.8.5.1";
/// The field `error` of that control's answer, and its value `passwordExpired`.
const POLICY_ERROR: u64 = 1;
const PASSWORD_EXPIRED: [u8; 1] = [0];

/// A refusal for which the directory counts no failed attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    Hours,
    Workstation,
    PasswordExpired,
    MustChange,
    Disabled,
    AccountExpired,
    Locked,
}

/// Asks a server for the cause. One that does not know this control ignores it.
pub(super) fn request() -> RawControl {
    RawControl { ctype: PASSWORD_POLICY.to_owned(), crit: false, val: None }
}

impl Cause {
    /// None if the password may be wrong.
    pub(super) fn of(result: &LdapResult) -> Option<Self> {
        let mut answers = result.ctrls.iter().filter_map(|Control(_, control)| policy_error(control));
        if answers.any(|error| error == PASSWORD_EXPIRED) {
            return Some(Self::PasswordExpired);
        }
        match windows_error(&result.text)? {
            0x530 => Some(Self::Hours),
            0x531 => Some(Self::Workstation),
            0x532 => Some(Self::PasswordExpired),
            0x533 => Some(Self::Disabled),
            0x701 => Some(Self::AccountExpired),
            0x773 => Some(Self::MustChange),
            0x775 => Some(Self::Locked),
            _ => None,
        }
    }

    pub(super) fn meaning(self) -> &'static str {
        match self {
            Self::Hours => "the account may not log in at this time",
            Self::Workstation => "the account may not log in from this machine",
            Self::PasswordExpired => "the password has expired",
            Self::MustChange => "the password must be changed first",
            Self::Disabled => "the account is disabled",
            Self::AccountExpired => "the account has expired",
            Self::Locked => "the account is locked",
        }
    }
}

fn policy_error(control: &RawControl) -> Option<Vec<u8>> {
    if control.ctype != PASSWORD_POLICY {
        return None;
    }
    let (_, answer) = parse_tag(control.val.as_deref()?).ok()?;
    let mut fields = answer.expect_constructed()?.into_iter();
    fields.find_map(|field| field.match_class(TagClass::Context)?.match_id(POLICY_ERROR)?.expect_primitive())
}

/// Active Directory has no control for it. Its message has the number as a field, such as `…, data 52e, v4563`.
fn windows_error(message: &str) -> Option<u32> {
    let number = message.split(", ").find_map(|field| field.strip_prefix("data "))?;
    u32::from_str_radix(number, 16).ok()
}
