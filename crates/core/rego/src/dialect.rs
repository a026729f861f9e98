//! What the user of this crate adds to OPA's Rego: functions, and rules with a meaning.

use crate::builtins;

/// What a policy is compiled with, besides its text and its data.
#[derive(Debug)]
pub struct Dialect {
    /// The package that decides if several have a rule `output`.
    pub preferred_package: Option<&'static str>,
    /// The name of a policy's text in its `print` output, unless the text was joined from files.
    pub file: &'static str,
    pub functions: &'static [HostFunction],
    pub side_rules: &'static [SideRule],
}

/// A function that the host of an evaluation answers.
#[derive(Debug)]
pub struct HostFunction {
    pub name: &'static str,
    pub arity: u8,
    /// Whether a policy may mean something of its own by this name, because the policy may be older than the function.
    pub is_shadowable: bool,
}

/// A rule that a policy may have beside `output`, and that is evaluated by itself.
#[derive(Debug)]
pub struct SideRule {
    pub name: &'static str,
    /// Whether the rule is evaluated once, where the policy is loaded. It then cannot depend on the input.
    pub is_constant: bool,
    /// Whether the policy is compiled even if this rule cannot be evaluated.
    pub is_ignorable: bool,
}

/// The one builtin of OPA that the host answers, in every dialect.
pub(crate) const NOW: HostFunction = HostFunction { name: "time.now_ns", arity: 0, is_shadowable: true };

impl Dialect {
    /// Rego without additions.
    pub const PLAIN: Self =
        Self { preferred_package: None, file: "policy.rego", functions: &[], side_rules: &[] };

    /// The number of arguments of the function of this name, if a policy may call it. The compiler knows `print` and `walk`.
    pub(crate) fn arity(&self, name: &str) -> Option<usize> {
        match builtins::named(name) {
            Some(builtin) => Some(builtin.parameters.len()),
            None => {
                self.of_host().find(|function| function.name == name).map(|function| function.arity.into())
            }
        }
    }

    /// The names by which a policy may mean something of its own.
    pub(crate) fn shadowable(&self) -> impl Iterator<Item = &'static str> {
        self.of_host().filter(|function| function.is_shadowable).map(|function| function.name)
    }

    fn of_host(&self) -> impl Iterator<Item = &'static HostFunction> {
        self.functions.iter().chain([&NOW])
    }
}
