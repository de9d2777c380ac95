//! The messages between voters.

use quorate_core::{LogId, LogIndex, Term};
use serde::{Deserialize, Serialize};

/// A message from one voter to another. The transport names and authenticates the sender.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// Asks for a pre-vote: would the receiver vote for the sender in the term after `term`? The
    /// answer does not bind the receiver.
    PreVote {
        /// The sender's current term, not the term of its campaign.
        term: Term,
        /// The sender's newest entry.
        tip: LogId,
    },
    /// The reply to a `PreVote`.
    PreVoteReply {
        /// The sender's current term.
        term: Term,
        /// The `term` of the request, which identifies late replies.
        asked: Term,
        /// Whether the sender would vote for the receiver.
        granted: bool,
        /// The sender's newest entry.
        tip: LogId,
    },
    /// Asks for a vote in `term`.
    Vote {
        /// The term of the campaign.
        term: Term,
        /// The sender's newest entry.
        tip: LogId,
    },
    /// The reply to a `Vote`. A refusal only reports the sender's term.
    VoteReply {
        /// The sender's current term.
        term: Term,
        /// Whether the sender's durable vote in `term` is for the receiver.
        granted: bool,
        /// The sender's newest entry at the time of the reply.
        tip: LogId,
    },
    /// The sender leads `term`.
    Heartbeat {
        /// The leader's term.
        term: Term,
        /// The leader's disk holds all entries up to this index. Receivers remember it for the
        /// rollback check, because the leader counts its own copy towards a commit.
        held: LogIndex,
    },
    /// The reply to a `Heartbeat`. A higher term tells the receiver that it no longer leads.
    HeartbeatReply {
        /// The sender's current term.
        term: Term,
    },
    /// The leader of `term` transfers leadership to the receiver, which campaigns at once. This is
    /// `TimeoutNow` in Ongaro 2014, section 3.10.
    TimeoutNow {
        /// The leader's term.
        term: Term,
        /// The sender's newest entry, which the receiver holds.
        tip: LogId,
    },
    /// A `Vote` request during a leadership transfer, valid even for voters that hear the leader.
    VoteAtOnce {
        /// The term of the campaign.
        term: Term,
        /// The sender's newest entry.
        tip: LogId,
    },
}

impl Message {
    /// Whether the message is a reply, which may count towards a quorum.
    #[must_use]
    pub const fn is_answer(&self) -> bool {
        matches!(
            self,
            Self::PreVoteReply { .. } | Self::VoteReply { .. } | Self::HeartbeatReply { .. }
        )
    }

    /// Whether the message asks the receiver to vote or to campaign.
    pub(crate) const fn is_request(&self) -> bool {
        matches!(
            self,
            Self::PreVote { .. }
                | Self::Vote { .. }
                | Self::VoteAtOnce { .. }
                | Self::TimeoutNow { .. }
        )
    }

    /// The sender's term, for tracing.
    ///
    /// Do not feed it back as [`TermSeen`](crate::Input::TermSeen): the request of a partitioned
    /// node must not raise the term of voters that hear their leader.
    #[must_use]
    pub const fn term(&self) -> Term {
        match self {
            Self::PreVote { term, .. }
            | Self::PreVoteReply { term, .. }
            | Self::Vote { term, .. }
            | Self::VoteReply { term, .. }
            | Self::Heartbeat { term, .. }
            | Self::HeartbeatReply { term }
            | Self::TimeoutNow { term, .. }
            | Self::VoteAtOnce { term, .. } => *term,
        }
    }
}
