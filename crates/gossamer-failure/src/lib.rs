#![doc = include_str!("../README.md")]

use std::error::Error;
use std::time::Duration;
use std::{fmt, io, iter};

/// An error with its causes on one line, without those that the text before them ends in.
#[derive(Debug)]
pub struct Chain<'a>(pub &'a dyn Error);

impl fmt::Display for Chain<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let causes = iter::successors(self.0.source(), |&cause| cause.source()).map(ToString::to_string);
        // A short cause, such as a number, may occur in the text by chance.
        let is_quoted =
            |text: &str, cause: &str| text.ends_with(cause) || (cause.contains(' ') && text.contains(cause));
        f.write_str(&causes.fold(self.0.to_string(), |text, cause| {
            if is_quoted(&text, &cause) { text } else { format!("{text}: {cause}") }
        }))
    }
}

/// [`Chain`] as text.
pub fn chain(error: &dyn Error) -> String {
    Chain(error).to_string()
}

/// The first error of a type among `error` and its causes.
pub fn find<'e, T: Error + 'static>(error: &'e (dyn Error + 'static)) -> Option<&'e T> {
    // `io::Error::source` skips the error that it wraps.
    let mut causes = iter::successors(Some(error), |&error| match error.downcast_ref::<io::Error>() {
        Some(error) => error.get_ref().map(|inner| inner as _),
        None => error.source(),
    });
    causes.find_map(|error| error.downcast_ref())
}

/// `first`, doubled so many times, and at most `longest`.
pub fn backoff(first: Duration, longest: Duration, doublings: u32) -> Duration {
    first.saturating_mul(2_u32.saturating_pow(doublings)).min(longest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug)]
    struct Failed(&'static str, Option<Box<Failed>>);

    impl fmt::Display for Failed {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str(self.0)
        }
    }

    impl Error for Failed {
        fn source(&self) -> Option<&(dyn Error + 'static)> {
            Some(self.1.as_deref()?)
        }
    }

    #[test]
    fn each_cause_is_told_once() {
        let texts = ["2", "no such file", "reading: no such file (twice)", "step 2 failed"];
        let error = texts.into_iter().fold(None, |cause, text| Some(Box::new(Failed(text, cause)))).unwrap();
        assert_eq!(chain(&error), "step 2 failed: reading: no such file (twice): 2");
    }

    #[test]
    fn a_cause_is_found_inside_errors_of_io() {
        let error = io::Error::other(io::Error::other(Failed("inner", None)));
        assert_eq!(find::<Failed>(&error).unwrap().0, "inner");
        assert!(find::<fmt::Error>(&error).is_none());
    }

    #[test]
    fn pauses_double_up_to_their_limit() {
        let pauses = [0, 1, 5, 6, 40, u32::MAX]
            .map(|doublings| backoff(Duration::from_secs(1), Duration::from_secs(60), doublings).as_secs());
        assert_eq!(pauses, [1, 2, 32, 60, 60, 60]);
    }
}
