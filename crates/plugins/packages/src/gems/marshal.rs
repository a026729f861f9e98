//! Writes the few values of Ruby's Marshal 4.8 that `gem` reads. Pure.

/// A document. A call that takes a count or a class must be followed by the values that belong to it.
pub(super) struct Marshal {
    bytes: Vec<u8>,
    /// Each is written once, and then referred to by its position.
    symbols: Vec<&'static str>,
}

impl Marshal {
    pub(super) fn new() -> Self {
        Self { bytes: vec![4, 8], symbols: Vec::new() }
    }

    pub(super) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub(super) fn nil(&mut self) -> &mut Self {
        self.byte(b'0')
    }

    pub(super) fn flag(&mut self, value: bool) -> &mut Self {
        self.byte(if value { b'T' } else { b'F' })
    }

    pub(super) fn integer(&mut self, value: usize) -> &mut Self {
        self.byte(b'i').count(value)
    }

    /// Its one variable says that it is UTF-8.
    pub(super) fn text(&mut self, text: &str) -> &mut Self {
        self.byte(b'I').byte(b'"').counted(text.as_bytes()).count(1).symbol("E").flag(true)
    }

    pub(super) fn symbol(&mut self, name: &'static str) -> &mut Self {
        if let Some(position) = self.symbols.iter().position(|known| *known == name) {
            return self.byte(b';').count(position);
        }
        self.symbols.push(name);
        self.byte(b':').counted(name.as_bytes())
    }

    pub(super) fn array(&mut self, items: usize) -> &mut Self {
        self.byte(b'[').count(items)
    }

    pub(super) fn empty_hash(&mut self) -> &mut Self {
        self.byte(b'{').count(0)
    }

    /// Each variable follows as a symbol and a value.
    pub(super) fn object(&mut self, class: &'static str, variables: usize) -> &mut Self {
        self.byte(b'o').symbol(class).count(variables)
    }

    /// The one value follows that the class's `marshal_load` takes.
    pub(super) fn loaded_from_value(&mut self, class: &'static str) -> &mut Self {
        self.byte(b'U').symbol(class)
    }

    /// With what the class's `_load` takes.
    pub(super) fn loaded_from_bytes(&mut self, class: &'static str, bytes: &[u8]) -> &mut Self {
        self.byte(b'u').symbol(class).counted(bytes)
    }

    fn counted(&mut self, bytes: &[u8]) -> &mut Self {
        self.count(bytes.len()).bytes.extend(bytes);
        self
    }

    /// A first byte from 1 to 4 says how many bytes follow. Small numbers take the values above those.
    fn count(&mut self, count: usize) -> &mut Self {
        match count {
            0 => self.bytes.push(0),
            1..=122 => self.bytes.push(count as u8 + 5),
            _ => self.byte(4).bytes.extend((count as u32).to_le_bytes()),
        }
        self
    }

    fn byte(&mut self, byte: u8) -> &mut Self {
        self.bytes.push(byte);
        self
    }
}
