//! The policy crate as its callers see it, evaluator children included.

#[cfg(test)]
mod builtins;
#[cfg(test)]
mod bundled;
#[cfg(test)]
mod compared;
#[cfg(test)]
mod hostile;
#[cfg(test)]
mod modules;
#[cfg(test)]
mod observed;
#[cfg(test)]
mod overlaps;
#[cfg(test)]
mod pypi;
#[cfg(test)]
mod remembered;
#[cfg(test)]
mod replayed;
#[cfg(test)]
mod routers;
#[cfg(test)]
mod routes;
#[cfg(test)]
mod support;
