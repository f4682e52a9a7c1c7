//! Files and names on a simulated disk: what processes see, and what remains after a power cut.
//!
//! This crate is internal to Dacapo. Its items change in any release.
//!
//! | module | content |
//! |---|---|
//! | [`content`] | the bytes of a file |
//! | [`directory`] | the names of files |
//! | [`cut`] | what a power cut leaves |

#![doc(hidden)]

pub mod content;
pub mod cut;
pub mod directory;

pub use self::{
    content::Content,
    cut::{Cut, Drawn, Draws, WholeSectors},
    directory::{Directory, Inode},
};
