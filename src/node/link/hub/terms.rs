//! `Terms`: what this end of a topic's links offers, and what it agrees on with another end.

use std::sync::Arc;

use crate::node::Refusal;
use crate::node::codec::{Agreed, AnyEncoding, Offer};
use crate::node::wire::AnswerTerms;

#[derive(Clone)]
pub(crate) struct Terms {
    /// What both ends call the messages' type, if they do.
    pub(crate) schema: Option<String>,
    pub(crate) encoding: Arc<dyn AnyEncoding>,
    pub(crate) message_max: usize,
    /// Set if the links carry answers back.
    pub(crate) answers: Option<Arc<dyn AnyEncoding>>,
}

impl Terms {
    /// Returns the lower one of this node's limit for a message, and that of another node.
    pub(crate) fn message_max_with(&self, theirs: u64) -> usize {
        self.message_max.min(theirs.try_into().unwrap_or(usize::MAX))
    }

    /// Returns what this end says of its answers.
    pub(crate) fn answer_terms(&self) -> Option<AnswerTerms> {
        let offer = self.answers.as_ref()?.offer();
        Some(AnswerTerms { message_max: self.message_max as u64, offer })
    }

    /// Finds the format of the answers. Either both ends of a link have answers, or neither has.
    pub(crate) fn agree_on_answers(
        &self,
        topic: &str,
        theirs: Option<&AnswerTerms>,
    ) -> Result<Option<Agreed>, Refusal> {
        match (&self.answers, theirs) {
            (None, None) => Ok(None),
            (Some(ours), Some(theirs)) => {
                let agreed = ours.agree(&theirs.offer, self.message_max_with(theirs.message_max));
                agreed.map(Some).ok_or_else(|| other_codec(topic, &ours.offer(), &theirs.offer))
            }
            _ => Err(Refusal::Service { topic: topic.to_owned() }),
        }
    }
}

pub(crate) fn other_codec(topic: &str, publisher: &Offer, subscriber: &Offer) -> Refusal {
    let (expected, found) = (publisher.codec_name(), subscriber.codec_name());
    Refusal::OtherCodec { topic: topic.to_owned(), expected, found }
}
