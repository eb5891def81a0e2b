/**
 * The list of lessons, and the narration of the current one.
 *
 * @module
 */
import { h } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { button, card, findLeader, formatTime } from "./widgets.js";
/** @import { LessonInfo, Recording, Source, Trace, Violation } from "../recording.ts" */
/** @import { View } from "./widgets.js" */

/** @param {{ recording: Recording }} props */
export function Lessons({ recording: { lessons, lesson } }) {
  /** @param {LessonInfo} info */
  const link = ({ name, title }) =>
    h("a", { href: `#lesson=${name}`, "aria-current": name === lesson?.name ? "page" : undefined }, title);
  /** @param {{ currentTarget: HTMLElement }} event */
  const onClick = ({ currentTarget }) => currentTarget.hidePopover();
  return [
    h("button", { class: "quiet", popovertarget: "lessons" }, "Lessons"),
    h(
      "nav",
      { id: "lessons", class: "card", popover: "auto", "aria-label": "Lessons", onClick },
      h("p", null, h("b", null, "Tour"), lessons.filter(({ rule }) => !rule).map(link)),
      h("p", null, h("b", null, "Bugs"), lessons.filter(({ rule }) => rule).map(link)),
    ),
  ];
}

/** @param {View} view */
export function Guide(view) {
  const { player, frame, recording: { captions, lesson, lessons } } = view;
  const count = captions.filter(({ atMs }) => atMs <= player.nowMs).length;
  const isLesson = lesson?.section !== undefined;
  const hasIntervened = isLesson && player.link.has("do");
  const text = narrate(view, count, hasIntervened);
  const caption = useRef(/** @type {HTMLElement | null} */ (null));
  const stoppedCount = frame.nodes.filter(({ stopReason }) => stopReason).length;
  // Playback pauses when a node stops itself, and the caption with the reason may be scrolled out of view.
  useLayoutEffect(() => {
    if (lesson && stoppedCount > 0 && !player.traced) reveal(caption.current);
  }, [stoppedCount]);
  const { rule, section, source } = lessons.find(({ name }) => name === frame.bug) ?? lesson ?? {};
  const showCode = h("button", { class: "quiet", popovertarget: "source" }, "Show the code");
  const previous = captions[count - 2];
  const next = captions[count];
  const nextLesson = lessons[lessons.findIndex(({ name }) => name === lesson?.name) + 1] ?? lessons[0];
  const ruleLabel = !frame.bug ? "Rule" : frame.bug === lesson?.name ? "Broken rule" : "Rule switched off";
  const isFixed = player.link.has("fixed");
  /** @param {string} lesson */
  const open = (lesson) => () => location.hash = `lesson=${lesson}`;
  const primary = { class: "" };
  const proceed = { ...primary, disabled: player.hasEnded };
  return card(
    "guide",
    isLesson && !hasIntervened
      ? `${
        count === 0 ? "Setup" : `Step ${count} of ${captions.length}`
      } · ${lesson.section} of the Raft paper`
      : "Guide",
    h("p", { class: "caption", "aria-live": "polite", tabIndex: -1, ref: caption }, text),
    lesson && h(
      "div",
      { class: "row" },
      isLesson && button("Previous", () => player.seek(previous?.atMs ?? 0), { disabled: !previous }),
      hasIntervened && button("Restart the lesson", open(`${lesson.name}${isFixed ? "&fixed" : ""}`)),
      !isLesson
        ? [
          button(player.isPlaying ? "Pause" : "Continue", () => player.toggle(), proceed),
          button("Start the tour", open(`${nextLesson?.name}`)),
          player.link.has("do") && button("Reset", open(lesson.name)),
        ]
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
      source && !rule && showCode,
    ),
    rule && h(
      "div",
      { class: "rule" },
      h("p", null, h("b", null, `${ruleLabel} (${section}): `), rule),
      showCode,
    ),
    source && sourcePopover(source, frame.bug !== undefined),
  );
}

/**
 * The guide's text at the playhead.
 * @param {View} view @param {number} count of the captions so far @param {boolean} hasIntervened in a lesson
 */
function narrate(view, count, hasIntervened) {
  const { player, frame, recording: { captions, reviews, lesson, violations } } = view;
  if (lesson && player.hasEnded) {
    const reason = violations.at(-1)?.atMs === player.nowMs
      ? "The run cannot continue after this violation."
      : "The run has reached its limit of five simulated minutes.";
    return `${reason} Drag the timeline back to try something else.`;
  }
  const stopped = frame.nodes.find(({ stopReason }) => stopReason);
  if (lesson && stopped && !player.traced) {
    return `Node ${stopped.id} has stopped itself: ${stopped.stopReason}. ` +
      "A drafty node would rather be down than give a wrong answer.";
  }
  const takenOver = "Press Play (▶) to see what happens, or drag the timeline back and try something else.";
  const caption = captions[lesson?.section ? count - 1 : 0]?.text;
  if (hasIntervened && count === captions.length) {
    const review = reviews.findLast(({ atMs }) => atMs <= player.nowMs);
    const task = review ? undefined : caption?.match(/Your turn.*/)?.[0];
    return review?.text || `${task ?? "You have taken over."} ${takenOver}`;
  }
  return suggestNextStep(view) ?? caption ??
    (captions.length === 0
      ? `You have taken over. ${takenOver}`
      : "The cluster is being set up for the lesson.");
}

/** The code that a lesson is about. @param {Source} source @param {boolean} hasBug */
function sourcePopover({ excerpts, replacement }, hasBug) {
  /** @param {string} line */
  const item = (line) => h("li", { class: /^\s*[/*]/.test(line) ? "aside" : "" }, line);
  return h(
    "div",
    { id: "source", class: "card source", popover: "auto" },
    h("button", { class: "quiet", popovertarget: "source", popovertargetaction: "hide" }, "Close"),
    excerpts.map(({ path, firstLine, lines }, at) => [
      path !== excerpts[at - 1]?.path && h("h2", null, path),
      h("ol", { start: firstLine }, lines.map(item)),
      hasBug && at === 0 &&
      h("p", null, "The bug replaces it with ", h("code", { class: "is-bug" }, replacement)),
    ]),
  );
}

/**
 * Returns the sandbox's guide text for the current frame, if any. The text explains a partition or a
 * violation, and suggests what to try next, up to switching on a bug.
 *
 * @param {View} view
 */
function suggestNextStep({ player, recording, frame }) {
  if (recording.lesson?.name !== "sandbox") return undefined;
  if (player.traced) {
    return "In this step, the broken rule decided wrongly. Continue to see what follows from it.";
  }
  if (recording.violations.some(({ atMs }) => atMs <= frame.atMs)) {
    return "One of Raft's guarantees is broken. Continue to see what follows from it, or go back to see how it happened.";
  }
  const { nodes, links, bug, operations } = frame;
  const leader = findLeader(frame);
  const isolated = nodes.filter(({ id, role }) =>
    role !== "down" && 2 * nodes.filter((peer) => links[`${id}-${peer.id}`] === "cut").length >= nodes.length
  );
  const node = isolated.find((node) => node === leader) ?? isolated[0];
  if (node === undefined) return undefined;
  if (leader === undefined) {
    return `Node ${node.id} is cut off, and there is no leader. Only a majority can elect one. Watch the rings run out.`;
  }
  if (node !== leader) {
    return `Node ${leader.id} is the leader, and node ${node.id} is cut off. Press “Heal” to let it catch up. ` +
      `Or ${bug ? "" : "set Bug to “Minority commit”, then "}isolate the leader and put another value.`;
  }
  const put = node.log.findLast(({ index, writeId }) => index > node.commitIndex && writeId !== undefined);
  if (put !== undefined) {
    return `Node ${node.id} has appended entry ${put.index}, but cannot commit it without a majority, so the cell stays dashed. Watch the election timers: the rings around the other nodes.`;
  }
  return `Node ${node.id} is cut off from the majority, but still acts as leader. ` +
    (operations.at(-1)?.result === "pending"
      ? "Continue to see what becomes of the pending request."
      : "Press “Put” to send it a write.");
}

/** @param {Element | null} element */
function reveal(element) {
  element?.scrollIntoView({ block: "nearest" });
}

/**
 * A banner with the violations of the latest step that had any, or with the bug's wrong decision if playback
 * is paused on one. It shows both together only once a replay has traced the one to the other.
 *
 * @param {View} view
 */
export function Alarm(view) {
  const { player: { traced, isPlaying, nowMs }, recording: { captions, lessons }, frame } = view;
  const decision = frame.events.find(({ kind }) => kind === "bug");
  const decisionLine = decision &&
    h("p", null, h("b", null, "The bug acts in this step: "), decision.text, ".");
  /** @param {boolean} isNew @param {import("preact").ComponentChildren[]} lines */
  const banner = (isNew, ...lines) =>
    // Playback stops at a violation, and the reason may be scrolled out of view. The key makes the cause
    // a new banner, so that it is revealed too.
    h("div", {
      key: traced ? "cause" : "violation",
      class: "alarm",
      role: "alert",
      ref: isNew ? reveal : null,
    }, ...lines);
  if (traced) {
    const { violation, earlier } = traced;
    const when = violation.atMs > frame.atMs && `Later, at ${formatTime(violation.atMs)}, `;
    const violationLine = h("p", null, when, formatViolation(violation));
    return banner(true, decisionLine, violationLine, earlier && earlierLine(earlier, lessons));
  }
  const violations = findLatestViolations(view);
  const violatedMs = violations[0]?.atMs;
  const isAboutViolation = violatedMs === frame.atMs || violatedMs && captions.at(-1)?.atMs === nowMs;
  if (decision && !isPlaying && !isAboutViolation) return banner(false, decisionLine);
  return violations.length > 0 && banner(
    violatedMs === nowMs,
    violations.map((violation) =>
      h("p", null, formatViolation(violation), " ", causeButton(view, violation))
    ),
  );
}

/**
 * The violations of the latest step that had any. A lesson stays with the step that its caption describes.
 * @param {View} view
 */
function findLatestViolations({ player, recording: { violations, captions, lesson } }) {
  const past = violations.filter(({ atMs }) => atMs <= player.nowMs);
  const isNarrated = past.every(({ atMs }) => atMs <= (captions.at(-1)?.atMs ?? 0));
  const latest = past.find(({ invariant }) => isNarrated && invariant === lesson?.harm) ?? past.at(-1);
  return past.filter(({ atMs }) => atMs === latest?.atMs);
}

/** @param {Violation} violation */
function formatViolation({ title, text }) {
  return [h("b", null, `${title} is violated: `), text, "."];
}

/**
 * Says what another bug had broken before the violation that was traced.
 * @param {NonNullable<Trace["earlier"]>} earlier @param {readonly LessonInfo[]} lessons
 */
function earlierLine({ violation: { atMs, title, text }, bug, lostWrite }, lessons) {
  const harm = lostWrite ? `lost the write ${lostWrite}` : `violated ${title}`;
  const bugTitle = lessons.find(({ name }) => name === bug)?.title;
  return h(
    "p",
    null,
    h("b", null, `Before that, another bug had ${harm}: `),
    `with “${bugTitle}”, at ${formatTime(atMs)}, ${text}.`,
  );
}

/** @param {View} view @param {Violation} violation */
function causeButton({ player, recording, frame }, violation) {
  const lastMs = recording.frames.findLast(({ atMs, events }) =>
    atMs <= violation.atMs && events.some(({ kind }) => kind === "bug")
  )?.atMs;
  if (lastMs === undefined) return null;
  if (recording.lesson) return button("Go back to the cause", () => player.seekCause(violation));
  // A run of the simulator cannot be traced, and the latest wrong decision need not be the cause.
  return lastMs !== frame.atMs && button("Go back to the last wrong decision", () => player.seek(lastMs));
}
