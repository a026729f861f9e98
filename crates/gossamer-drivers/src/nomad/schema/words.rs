//! Reads the tokens of HCL literals and types.

/// The deepest nesting of an expression.
const DEPTH_MAX: usize = 32;

/// A text that is read token by token.
pub(super) struct Words<'a> {
    rest: &'a str,
    depth: usize,
}

impl<'a> Words<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        Self { rest: text.trim(), depth: 0 }
    }

    pub(super) fn deeper<T>(
        &mut self,
        read: impl FnOnce(&mut Self) -> Result<T, String>,
    ) -> Result<T, String> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err("an expression that is nested too deeply".to_owned());
        }
        let result = read(self);
        self.depth -= 1;
        result
    }

    pub(super) fn peek(&self) -> Option<char> {
        self.rest.chars().next()
    }

    fn advance(&mut self, bytes: usize) {
        self.rest = self.rest.get(bytes..).unwrap_or_default().trim_start();
    }

    pub(super) fn expect(&mut self, sign: &str) -> Result<(), String> {
        if !self.rest.starts_with(sign) {
            return Err(format!("{:?} where {sign} is expected", self.rest));
        }
        self.advance(sign.len());
        Ok(())
    }

    /// Reads letters, digits and the other characters of numbers.
    pub(super) fn word(&mut self) -> Result<&'a str, String> {
        let ends = |letter: char| !letter.is_alphanumeric() && !"_-+.".contains(letter);
        let end = self.rest.find(ends).unwrap_or(self.rest.len());
        let word = self.rest.get(..end).filter(|word| !word.is_empty());
        let word = word.ok_or_else(|| format!("{:?} where a word is expected", self.rest))?;
        self.advance(end);
        Ok(word)
    }

    /// Reads the key of an object, quoted or not.
    pub(super) fn key(&mut self) -> Result<String, String> {
        if self.peek() == Some('"') { self.quoted() } else { self.word().map(str::to_owned) }
    }

    /// HCL quotes strings like JSON does. Templates are not literals.
    pub(super) fn quoted(&mut self) -> Result<String, String> {
        let mut stream = serde_json::Deserializer::from_str(self.rest).into_iter::<String>();
        match stream.next() {
            Some(Ok(text)) if !text.contains("${") && !text.contains("%{") => {
                let end = stream.byte_offset();
                self.advance(end);
                Ok(text)
            }
            _ => Err(format!("{:?}, which is not a literal string", self.rest)),
        }
    }

    /// Reads items between `signs`, separated by commas or line ends.
    pub(super) fn series<T>(
        &mut self,
        (open, close): (&str, &str),
        mut item: impl FnMut(&mut Self) -> Result<T, String>,
    ) -> Result<Vec<T>, String> {
        self.expect(open)?;
        let mut items = Vec::new();
        while self.expect(close).is_err() {
            items.push(item(self)?);
            let _ = self.expect(",");
        }
        Ok(items)
    }

    pub(super) fn end(&self) -> Result<(), String> {
        if self.rest.is_empty() { Ok(()) } else { Err(format!("{:?} after its end", self.rest)) }
    }
}
