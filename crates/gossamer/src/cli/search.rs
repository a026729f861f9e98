//! What can be typed after `gossamer search`.

use clap::Args;

#[derive(Debug, Args)]
pub(crate) struct Search {
    /// Parts of names, a reference such as `shop/app:1.2` or `left-pad@1.0.0`, or the beginning of a digest.
    #[arg(required = true)]
    pub words: Vec<String>,
    /// Show only matches of this kind.
    #[arg(long, value_parser = ["repository", "package", "version", "tag", "file", "manifest"])]
    pub kind: Option<String>,
    /// How many matches of each kind to show, at most 500 [default: 20].
    #[arg(long)]
    pub limit: Option<usize>,
}
