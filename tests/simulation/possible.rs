//! The states that the registry can be in. After actions at once, several orders of them may fit all that was seen.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use crate::model::Model;

/// Nearly all orders are told apart by the looks that follow them.
const MODELS_MAX: usize = 32;

/// Never empty. Steps are chosen by the first.
pub struct Possible(Vec<Model>);

impl Possible {
    pub fn new(model: Model) -> Self {
        Self(vec![model])
    }

    pub fn first(&self) -> &Model {
        &self.0[0]
    }

    pub fn all(&self) -> &[Model] {
        &self.0
    }

    pub fn each(&mut self, change: impl FnMut(&mut Model)) {
        self.0.iter_mut().for_each(change);
    }

    /// Keeps the models that agree with the product. If none does, it keeps all, and says why.
    pub fn keep(&mut self, agrees: impl Fn(&Model) -> Result<(), String>) -> Result<(), String> {
        let results: Vec<_> = self.0.iter().map(agrees).collect();
        if results.iter().all(Result::is_err) {
            let reasons: BTreeSet<_> = results.into_iter().filter_map(Result::err).collect();
            return Err(Vec::from_iter(reasons).join("\n  or: "));
        }
        let mut results = results.into_iter();
        self.0.retain(|_| results.next().unwrap().is_ok());
        Ok(())
    }

    /// Replaces each model by those that can follow it, or says for each order why it cannot be.
    pub fn fork(&mut self, orders: impl Fn(&Model) -> Vec<Result<Model, String>>) -> Result<(), String> {
        let (mut next, mut reasons) = (Vec::new(), String::new());
        let mut seen = BTreeSet::new();
        for (position, model) in self.0.iter().enumerate() {
            let (fitting, failing): (Vec<_>, Vec<_>) = orders(model).into_iter().partition(Result::is_ok);
            next.extend(fitting.into_iter().flatten().filter(|model| seen.insert(model.essence())));
            for reason in failing.into_iter().filter_map(Result::err).take_while(|_| position == 0) {
                write!(reasons, "\n  {reason}").unwrap();
            }
        }
        if next.is_empty() {
            return Err(reasons);
        }
        next.truncate(MODELS_MAX);
        self.0 = next;
        Ok(())
    }
}
