/**
 * The list of lessons, and the narration of the current one.
 *
 * @module
 */
import { h } from "preact";
import { findViolations } from "./player.js";
import { button, card } from "./widgets.js";
/** @import { LessonInfo, Recording } from "../recording.ts" */
/** @import { View } from "./widgets.js" */

/** @param {{ recording: Recording }} props */
export function Lessons({ recording: { lessons, lesson } }) {
  /** @param {LessonInfo} info */
  const link = ({ name, title }) =>
    h("a", { href: `#lesson=${name}`, "aria-current": name === lesson?.name ? "page" : undefined }, title);
  return h(
    "nav",
    { "aria-label": "Lessons" },
    h("p", null, h("b", null, "Tour"), lessons.filter(({ rule }) => !rule).map(link)),
    h("p", null, h("b", null, "Bugs"), lessons.filter(({ rule }) => rule).map(link)),
  );
}

/** @param {View} view */
export function Guide(view) {
  const { player, frame, recording: { captions, lesson, lessons } } = view;
  const count = captions.filter(({ atMs }) => atMs <= player.nowMs).length;
  const isLesson = lesson?.section !== undefined;
  const hasIntervened = isLesson && player.link.has("do");
  const text = hasIntervened && count === captions.length
    ? "You have taken over from the script. Play on, or step back and try something else."
    : captions[isLesson ? count - 1 : 0]?.text ?? "The cluster is being set up for the lesson.";
  const { rule, section } = lessons.find(({ name }) => name === frame.bug) ?? lesson ?? {};
  const [previous, next] = [captions[count - 2], captions[count]];
  const nextLesson = lessons[lessons.findIndex(({ name }) => name === lesson?.name) + 1] ?? lessons[0];
  const isFixed = player.link.has("fixed");
  /** @param {string} lesson */
  const open = (lesson) => () => location.hash = `lesson=${lesson}`;
  const primary = { class: "" };
  return card(
    "guide",
    isLesson && !hasIntervened ? `Raft ${lesson.section} · ${count} of ${captions.length}` : "Guide",
    h("p", { class: "caption", "aria-live": "polite" }, text),
    lesson && h(
      "div",
      { class: "row" },
      isLesson && button("Previous", () => player.seek(previous?.atMs ?? 0), { disabled: !previous }),
      hasIntervened
        ? button("Restart the lesson", open(lesson.name))
        : !isLesson
        ? button("Start the tour", open(`${nextLesson?.name}`), primary)
        : !next
        ? button(`Next: ${nextLesson?.title}`, open(`${nextLesson?.name}`), primary)
        : player.isPlaying
        ? button("Skip ahead", () => player.seek(next.atMs), primary)
        : button("Continue", () => player.toggle(), primary),
      lesson.rule &&
        button(
          `Replay ${isFixed ? "with" : "without"} the bug`,
          open(`${lesson.name}${isFixed ? "" : "&fixed"}`),
        ),
    ),
    rule &&
      h("p", { class: "rule" }, h("b", null, `${frame.bug ? "Broken rule" : "Rule"} (${section}): `), rule),
    alarm(view),
  );
}

/**
 * The latest violation, or the wrong decision if the playhead is on one. The cause is taken to be the last wrong
 * decision up to the first violation.
 *
 * @param {View} view
 */
function alarm({ player, recording, frame }) {
  const violations = findViolations(recording).filter(({ atMs }) => atMs <= player.nowMs);
  const [first, latest] = [violations[0], violations.at(-1)];
  const decision = player.isPlaying ? undefined : frame.events.find(({ kind }) => kind === "bug");
  const cause = first &&
    recording.frames.findLast(({ atMs, events }) =>
      atMs <= first.atMs && events.some(({ kind }) => kind === "bug")
    );
  return (latest || decision) &&
    h(
      "div",
      { class: "alarm", role: "alert" },
      decision && h("p", null, h("b", null, "In this step, "), decision.text, "."),
      latest && h("p", null, h("b", null, `${latest.title} is violated: `), latest.text.split("\n")[0], "."),
      cause && cause !== frame && button("Go back to the cause", () => player.seek(cause.atMs)),
    );
}
