//! Makes terms, bodies and sets of rules. Most are valid, and types are mixed on purpose.

use crate::random::Random;

const SCALARS: [&str; 16] = [
    "0",
    "1",
    "1",
    "2",
    "3",
    "1.0",
    "0.5",
    "-1",
    r#""a""#,
    r#""a""#,
    r#""b""#,
    r#""""#,
    "true",
    "false",
    "null",
    "18446744073709551616",
];
const COLLECTIONS: [&str; 7] = ["list", "list", "texts", "mixed", "pairs", "map", "deep"];
const FIELDS: [&str; 12] =
    ["nil", "yes", "no", "zero", "one", "two", "half", "text", "none", "nothing", "missing", "map.a"];
const OPERATORS: [&str; 14] = ["==", "==", "!=", "<", "<=", ">", ">=", "+", "-", "*", "%", "|", "&", "in"];
const BUILTINS: [&str; 6] = ["count", "is_string", "is_number", "type_name", "sort", "max"];

pub(super) struct Generator<'a> {
    random: &'a mut Random,
    /// The variables that have a value here.
    variables: Vec<String>,
    /// References to the rules so far, and the names of the functions.
    rules: Vec<String>,
    functions: Vec<String>,
    names: usize,
    /// Whether the module imports `rego.v2`.
    is_v2: bool,
}

impl<'a> Generator<'a> {
    pub(super) fn new(random: &'a mut Random) -> Self {
        Self {
            random,
            variables: Vec::new(),
            rules: Vec::new(),
            functions: Vec::new(),
            names: 0,
            is_v2: false,
        }
    }

    fn header(&mut self) -> String {
        self.is_v2 = self.random.one_in(3);
        if self.is_v2 { "import rego.v2\n" } else { "" }.to_owned()
    }

    fn several(&mut self, most: usize, separator: &str, mut make: impl FnMut(&mut Self) -> String) -> String {
        (0..=self.random.below(most)).map(|_| make(self)).collect::<Vec<_>>().join(separator)
    }

    /// Forgets the variables that `make` introduces.
    fn scoped(&mut self, make: impl FnOnce(&mut Self) -> String) -> String {
        let known = self.variables.len();
        let text = make(self);
        self.variables.truncate(known);
        text
    }

    fn variable(&mut self) -> String {
        self.names += 1;
        self.variables.push(format!("x{}", self.names));
        format!("x{}", self.names)
    }

    fn stored(&mut self, fields: &[&str]) -> String {
        format!("{}.{}", self.random.pick(&["data", "input.access"]), self.random.pick(fields))
    }

    fn atom(&mut self) -> String {
        match self.random.below(10) {
            0..=2 | 9 if !self.variables.is_empty() => self.random.pick(&self.variables),
            3..=5 if !self.rules.is_empty() => self.random.pick(&self.rules),
            0 | 6 | 7 => self.stored(&FIELDS),
            8 => self.stored(&COLLECTIONS),
            _ => self.random.pick(&SCALARS).to_owned(),
        }
    }

    /// Something that a reference can start with.
    fn collection(&mut self, depth: usize) -> String {
        match self.random.below(8) {
            0 if !self.variables.is_empty() => self.random.pick(&self.variables),
            1 | 2 if !self.rules.is_empty() => self.random.pick(&self.rules),
            3 | 4 if depth > 0 => self.composite(depth - 1),
            _ => self.stored(&COLLECTIONS),
        }
    }

    fn composite(&mut self, depth: usize) -> String {
        match self.random.below(6) {
            0 => format!("[{}]", self.several(3, ", ", |this| this.term(depth))),
            // OPA iterates over a literal in the order of its terms, not of their values: a known difference.
            1 => format!("({{{}}} | set())", self.several(3, ", ", |this| this.term(depth))),
            2 => format!(
                "{{{}: {}, \"z\": {}}}",
                self.random.pick(&SCALARS),
                self.term(depth),
                self.term(depth)
            ),
            kind => self.scoped(|this| {
                let (body, value) = (this.body(depth), this.term(depth.min(1)));
                match kind {
                    3 => format!("[{value} | {body}]"),
                    4 => format!("{{{value} | {body}}}"),
                    _ => format!("{{{}: {value} | {body}}}", this.atom()),
                }
            }),
        }
    }

    pub(super) fn term(&mut self, depth: usize) -> String {
        let Some(depth) = depth.checked_sub(1) else { return self.atom() };
        match self.random.below(14) {
            0..=2 => format!("({} {} {})", self.term(depth), self.random.pick(&OPERATORS), self.term(depth)),
            3 => format!(
                "({} {} {})",
                self.atom(),
                self.random.pick(&OPERATORS),
                self.several(2, " + ", Self::atom)
            ),
            4..=6 => self.composite(depth),
            7 => format!("{}[{}]", self.collection(0), self.term(depth)),
            8 | 9 if !self.functions.is_empty() => {
                format!("{}({})", self.random.pick(&self.functions), self.term(depth))
            }
            8 => format!("{}({})", self.random.pick(&BUILTINS), self.term(depth)),
            10 => format!("({}, {} in {})", self.atom(), self.atom(), self.collection(depth)),
            11 => format!("$\"<{{{}}}>\"", self.stored(&[FIELDS.as_slice(), &COLLECTIONS].concat())),
            _ => self.atom(),
        }
    }

    fn pattern(&mut self) -> String {
        match self.random.below(9) {
            0 => format!("[{}, {}]", self.variable(), self.variable()),
            1 => format!("[{}, {}]", self.random.pick(&["_", "2"]), self.variable()),
            2 => format!("{{\"a\": {}}}", self.variable()),
            _ => self.variable(),
        }
    }

    /// A statement that binds no variable.
    fn condition(&mut self, depth: usize) -> String {
        match self.random.below(8) {
            0 => self.term(depth),
            1 => format!("{} = {}", self.term(depth), self.term(depth)),
            2 => format!("startswith({}, {})", self.term(depth), self.atom()),
            3 => format!("{} in {}", self.term(depth), self.collection(depth)),
            4 if !self.functions.is_empty() => {
                format!("{}({})", self.random.pick(&self.functions), self.term(depth))
            }
            _ => format!(
                "{} {} {}",
                self.term(depth),
                self.random.pick(&["==", "!=", "!=", "<", ">="]),
                self.atom()
            ),
        }
    }

    /// With `rego.v2`, a brace at the start of an operand starts a body.
    fn operand(&mut self, depth: usize) -> String {
        if self.is_v2 && self.random.one_in(3) {
            return format!("{{ {} }}", self.scoped(|this| this.body(depth.saturating_sub(1))));
        }
        let condition = self.condition(depth);
        if self.is_v2 && condition.trim_start_matches('(').starts_with('{') {
            self.operand(depth)
        } else {
            condition
        }
    }

    fn statement(&mut self, depth: usize) -> String {
        let (collection, term) = (self.collection(depth), self.term(depth));
        match self.random.below(16) {
            0 | 1 => format!("some {} in {collection}", self.pattern()),
            2 => format!("some {}, {} in {collection}", self.variable(), self.pattern()),
            3 => format!("{} = {collection}[{}]", self.pattern(), self.variable()),
            4 => format!("{} := {collection}[_]", self.variable()),
            5 => format!("{} := {term}", self.variable()),
            6 => format!(
                "[{term}, {}] = [{}, {}]",
                self.variable(),
                self.variable(),
                self.random.pick(&SCALARS)
            ),
            7..=9 => format!("not {}", self.operand(depth)),
            10 => self.scoped(|this| {
                let (key, value) = (this.variable(), this.variable());
                let body = this.body(depth.saturating_sub(1));
                format!("every {key}, {value} in {collection} {{ [{key}, {value}]; {body} }}")
            }),
            11 => {
                let (target, value) =
                    (self.stored(&["one", "list", "map.a", "missing", "text.a"]), self.atom());
                format!("{} := {term} with {target} as {value}", self.variable())
            }
            12 | 13 if self.is_v2 => {
                format!(
                    "{} {} {}",
                    self.operand(depth),
                    self.random.pick(&["and", "or", "or not"]),
                    self.operand(depth)
                )
            }
            12 => format!("walk({collection}, [{}, {}])", self.variable(), self.variable()),
            _ if self.is_v2 => format!("true and {}", self.operand(depth)),
            _ => self.condition(depth),
        }
    }

    fn body(&mut self, depth: usize) -> String {
        let mut statements: Vec<String> =
            (0..=self.random.below(depth + 2)).map(|_| self.statement(depth)).collect();
        if self.random.one_in(5) {
            let (one, other) = (self.random.below(statements.len()), self.random.below(statements.len()));
            statements.swap(one, other);
        }
        statements.join("; ")
    }

    /// A policy whose output is every solution of a body, in order.
    pub(super) fn solutions(&mut self) -> String {
        let (header, body) = (self.header(), self.body(1));
        format!("{header}output := [[{}] | {body}]", self.variables.join(", "))
    }

    /// `head`, in which `KEY` and `VALUE` stand for terms, with a body.
    fn definition(&mut self, head: &str) -> String {
        self.scoped(|this| {
            let body = if this.random.one_in(6) { "true".to_owned() } else { this.body(0) };
            let value = if this.random.one_in(3) {
                this.random.pick(&["true", "1"]).to_owned()
            } else {
                this.term(1)
            };
            format!("{} if {{ {body} }}", head.replace("KEY", &this.atom()).replace("VALUE", &value))
        })
    }

    fn rule(&mut self, name: &str) -> String {
        let chain = |this: &mut Self, head: &str| {
            let first = this.definition(&format!("{head} := VALUE"));
            if this.random.one_in(3) {
                format!("{first} {}", this.definition("else := VALUE"))
            } else {
                first
            }
        };
        let default = |this: &mut Self, head: &str| {
            if this.random.one_in(3) {
                format!("\ndefault {head} := {}", this.random.pick(&SCALARS))
            } else {
                String::new()
            }
        };
        let heads: &[&str] = match self.random.below(8) {
            0 | 1 => return self.several(2, "\n", |this| chain(this, name)) + &default(self, name),
            2 | 3 => {
                let name = format!("f{name}");
                let definition = |this: &mut Self| {
                    this.scoped(|this| {
                        let parameter = if this.random.one_in(5) {
                            this.random.pick(&SCALARS).to_owned()
                        } else {
                            this.pattern()
                        };
                        chain(this, &format!("{name}({parameter})"))
                    })
                };
                let text = self.several(2, "\n", definition) + &default(self, &format!("{name}(_)"));
                self.functions.push(name);
                return text;
            }
            4 => &[" contains VALUE"],
            5 => &["[x] := VALUE", "[x] := VALUE", ".a := VALUE"],
            6 => &[".a := VALUE", ".b.a := VALUE", ".c contains VALUE"],
            _ => &["[x].a := VALUE", "[x].b[KEY] := VALUE", "[x].c contains VALUE", ".a.a := VALUE"],
        };
        self.several(3, "\n", |this| {
            let head = format!("{name}{}", this.random.pick(heads));
            let binding = format!("if {{ some x in {}; ", this.stored(&COLLECTIONS));
            let text = this.definition(&head);
            if head.contains("[x]") { text.replacen("if { ", &binding, 1) } else { text }
        })
    }

    /// A policy with rules of all kinds in a second package, each of which may use those before it.
    pub(super) fn rules(&mut self) -> String {
        let mut library = self.header();
        for number in 0..=self.random.below(4) {
            let (name, functions) = (format!("r{number}"), self.functions.len());
            library += &(self.rule(&name) + "\n");
            if self.functions.len() == functions {
                self.rules.push(name);
            }
        }
        let last = self.rules.last().cloned().unwrap_or("none".to_owned());
        let output = match self.random.below(6) {
            0 => "data.lib.rules".to_owned(),
            1 => format!(
                "[x | x := data.lib.rules.{last}[{}]]",
                self.random.pick(&["_", "1", "\"a\"", "input.access.text"])
            ),
            2 => {
                format!("[x | x := data.lib.rules with data.lib.rules.r0 as {}]", self.random.pick(&SCALARS))
            }
            3 => format!(
                "[x | x := data.lib.rules[{}].a]",
                self.random.pick(&["_", "concat(\"\", [\"r\", \"0\"])"])
            ),
            _ => {
                library += &format!("last := [x | x := {}]\n", self.term(2));
                "data.lib.rules.last".to_owned()
            }
        };
        format!("output := {output}\npackage lib.rules\n{library}")
    }
}
