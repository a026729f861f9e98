//! The states that the registry can be in. After actions at once, several orders of them may fit all that was seen.

use std::fmt::Write as _;

use crate::model::Model;

/// Beyond so many, only the first model is followed in several orders.
const FORKS_MAX: usize = 12;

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

    /// Keeps the models that agree with the product. If none does, it keeps all, and says why the first does not.
    pub fn keep(&mut self, agrees: impl Fn(&Model) -> Result<(), String>) -> Result<(), String> {
        let mut results: Vec<_> = self.0.iter().map(agrees).collect();
        if results.iter().all(Result::is_err) {
            return results.swap_remove(0);
        }
        let mut results = results.into_iter();
        self.0.retain(|_| results.next().unwrap().is_ok());
        Ok(())
    }

    /// Like [`Self::keep`], for a comparison that takes too long to be made with all unless the first fails it.
    pub fn keep_if_needed(&mut self, agrees: impl Fn(&Model) -> Result<(), String>) -> Result<(), String> {
        agrees(self.first()).or_else(|_| self.keep(agrees))
    }

    /// Replaces each model by those that can follow it, or says for each order why it cannot be.
    pub fn fork(&mut self, orders: impl Fn(&Model) -> Vec<Result<Model, String>>) -> Result<(), String> {
        let (mut next, mut reasons) = (Vec::new(), String::new());
        for (position, model) in self.0.iter().enumerate() {
            let forks = if next.is_empty() || self.0.len() < FORKS_MAX { usize::MAX } else { 1 };
            let (fitting, failing): (Vec<_>, Vec<_>) = orders(model).into_iter().partition(Result::is_ok);
            next.extend(fitting.into_iter().flatten().take(forks));
            for reason in failing.into_iter().filter_map(Result::err).take_while(|_| position == 0) {
                write!(reasons, "\n  {reason}").unwrap();
            }
        }
        if next.is_empty() {
            return Err(reasons);
        }
        self.0 = next;
        Ok(())
    }
}
