//! What the documents and manifests say of the tree is true of the tree.

mod book;
mod first_pages;
mod layers;
mod manifests;
mod names;
mod safety;
mod tree;
