/**
 * Scenarios of a question to begin anew that comes when nobody asks it any more.
 *
 * @module
 */
import { scenario } from "../scenario.ts";

export const QUESTION_SCENARIOS = [
  scenario("late-question", {
    nodes: 3,
    says:
      "a late question to begin anew does not shut out a node that is whole: another may need it just then",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    c.settle();
    // Node 3 starts once without its volume. The network keeps what it asks after the first answer.
    const questions = c.hold((message, from, to) =>
      message.type === "RejoinRequest" && message.answerTerm > 0 && from === 3 && to === 1
    );
    c.directories.exchange(3);
    c.restart(3);
    c.until("node 3 has asked again", () => questions.count > 0);
    c.directories.exchange(3);
    c.restart(3);
    c.put("x", "2");
    c.settle();
    c.advance(200);
    c.pause(3, 1_500);
    c.advance(700);
    c.wipe(2);
    questions.release();
    c.advance(5);
    c.expectSame("the life of node 3", c.directories.lifeOf(3, { at: 1 }), 0);
    c.restart(2);
    c.until("node 2 has begun anew", () => c.hasCaughtUp(2));
    c.expectSame("x", c.get("x"), "2");
  }),
];
