//! The folders of `quoratectl setup`, installed on machines with a real systemd.

mod host_names;
mod installing;
mod site;
mod writer;
mod year;
