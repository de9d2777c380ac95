//! [`Database`]: PostgreSQL as the source or the target of a backup.

#[cfg(feature = "postgres")]
mod postgres;

#[cfg(not(feature = "postgres"))]
pub(crate) use self::missing::Database;
#[cfg(feature = "postgres")]
pub(crate) use self::postgres::Database;

#[cfg(not(feature = "postgres"))]
mod missing {
    use quorate::offline::Backup;

    use crate::exit::CommandError;

    pub(crate) enum Database {}

    #[expect(clippy::uninhabited_references, reason = "this build has no database")]
    impl Database {
        pub(crate) fn at(_url: String) -> Result<Self, CommandError> {
            let why = "this quoratectl was built without the feature `postgres`: build it with `--features postgres`";
            Err(CommandError::Usage(why.to_owned()))
        }

        pub(crate) const fn restore(&self, _: &Backup) -> Result<u64, CommandError> {
            match *self {}
        }

        pub(crate) const fn back_up(&self) -> Result<(Backup, String), CommandError> {
            match *self {}
        }
    }
}
