//! Old names of public items, so that programs written for them still compile.

#[expect(non_upper_case_globals, reason = "the name was that of a variant")]
impl crate::error::ConfigError {
    /// See [`ArbiterWithDataDir`](Self::ArbiterWithDataDir).
    #[doc(hidden)]
    #[deprecated(note = "renamed to `ArbiterWithDataDir`")]
    pub const ArbiterWithFolder: Self = Self::ArbiterWithDataDir;
}
