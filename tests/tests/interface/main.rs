//! The documentation and the names of earlier releases agree with the code.

mod docs;
mod links;
