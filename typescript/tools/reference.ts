// Writes docs/reference/typescript.md from the TSDoc of the package.

import type { Declaration, Form, Member } from "./declarations.ts";

const INTRODUCTION = `# TypeScript

<!-- Written by typescript/tools/reference.ts from the TSDoc: UPDATE=1 make test-typescript ONLY=reference -->

This page lists every public name of \`holdfast\`, \`holdfast/testing\` and \`holdfast/ai\`. Your editor shows the same
descriptions. For an introduction, read the [tutorial](../start/tutorial.md).

The examples leave out their imports. In signatures, \`In\`, \`Out\` and \`T\` stand for your own
[types](../workflows/values.md). A [\`Duration\`](#duration) is a number of milliseconds, or a string such as \`"30s"\`.`;

/** Each name belongs to the first topic that matches its source file. */
const TOPICS: [title: string, files: RegExp][] = [
  ["Define workflows and steps", /^definitions\//],
  ["In a workflow", /^workflow\//],
  ["In a step", /^step\//],
  ["Databases", /^database\//],
  ["Workers", /^worker\//],
  ["Clients", /^client\/(?!.*(errors|results))/],
  ["Options", /^(options|duration)$/],
  ["Values", /^(values\/|trouble$)/],
  ["Logging", /^log$/],
  ["Errors", /errors$/],
  ["Results of clients", /^client\//],
  ["Testing", /^testing/],
  ["Agents", /^ai\//],
];

/** These names come first in their topics. Functions follow, and then all others in alphabetical order. */
const FIRST = [
  "workflow",
  "step",
  "entity",
  "Cx",
  "Attempt",
  "serve",
  "Client",
  "Run",
  "Fail",
  "testCluster",
  "TestCluster",
  "durable",
];

interface Doc {
  text: string;
  tags: { name: string; text: string }[];
}

export function parseDoc(doc: string): Doc {
  const [text = "", ...tags] = doc.split(/^(?=@[a-z])/m);
  return {
    text: text.trim(),
    tags: tags.map((tag) => ({ name: /^@(\w+)/.exec(tag)?.[1] ?? "", text: tag.replace(/^@\w+/, "").trim() })),
  };
}

/** Throws for a link to a name that is not public. */
export function renderReference(declarations: Declaration[]): string {
  const topicOf = ({ name, file }: Declaration) => {
    const topic = TOPICS.find(([, files]) => files.test(file));
    if (!topic) throw new Error(`${name} is declared in ${file}, which belongs to no topic`);
    return topic[0];
  };
  const sorted = declarations.toSorted(
    (one, other) => rankOf(one) - rankOf(other) || one.name.localeCompare(other.name, "en"),
  );
  const topics = TOPICS.map(([title]) => ({ title, members: sorted.filter((one) => topicOf(one) === title) }));
  const rows = topics.map(({ title, members }) => {
    return `| [${title}](#${anchorOf(title)}) | ${members.map(({ name }) => `{@link ${name}}`).join(", ")} |`;
  });
  const sections = topics.flatMap(({ title, members }) => [`## ${title}`, ...members.flatMap(renderDeclaration)]);
  const page = [INTRODUCTION, ["| Topic | Names |", "|---|---|", ...rows].join("\n"), ...sections].join("\n\n");
  return `${resolveLinks(page, declarations)}\n`;
}

function rankOf({ name, kind }: Declaration): number {
  if (FIRST.includes(name)) return FIRST.indexOf(name);
  return FIRST.length + (kind === "type" ? 1 : 0);
}

/** Anchors ignore case, so `step` needs another heading than `Step`. */
function headingOf({ name, kind }: Declaration): string {
  return kind === "type" ? `\`${name}\`` : `\`${name}\` ${kind}`;
}

function memberHeading(owner: string, { name }: Member): string {
  return name.startsWith("[") ? `\`${owner}${name}\`` : `\`${owner}.${name}\``;
}

function anchorOf(heading: string): string {
  return heading
    .toLowerCase()
    .replace(/[^\w\- ]/g, "")
    .replaceAll(" ", "-");
}

function renderDeclaration(declaration: Declaration): string[] {
  const { name, forms, members } = declaration;
  const properties = members.filter(({ isMethod }) => !isMethod).flatMap((member) => member.forms.map(renderProperty));
  const methods = members
    .filter(({ isMethod }) => isMethod)
    .flatMap((method) => [`#### ${memberHeading(name, method)}`, ...method.forms.flatMap(renderForm)]);
  return [`### ${headingOf(declaration)}`, ...forms.flatMap(renderForm), ...list("Properties", properties), ...methods];
}

function renderProperty({ signature, doc }: Form): string {
  const declared = signature.replace(/^readonly /, "").replace(/\s+/g, " ");
  const short = /^\w+\?:/.test(declared) ? declared.replace(/ \| undefined$/, "") : declared;
  const { text, tags } = parseDoc(doc);
  const parameters = tags.filter((tag) => tag.name === "param").map((tag) => tag.text.replace(/^(\w+) /, "`$1`: "));
  return `\`${short}\`: ${[text, ...parameters].join("\n").replace(/\n+/g, "\n")}`;
}

function renderForm({ signature, doc }: Form): string[] {
  const { text, tags } = parseDoc(doc);
  const tagged = (name: string) => tags.filter((tag) => tag.name === name).map((tag) => tag.text);
  return [
    `\`\`\`ts\n${signature}\n\`\`\``,
    text,
    ...list(
      "Arguments",
      tagged("param").map((one) => one.replace(/^([\w.]+) /, "`$1`: ")),
    ),
    ...tagged("returns").map((one) => `**Returns** ${one}`),
    ...list(
      "Throws",
      tagged("throws").map((one) => one.replace(/^\{(\w+)\} /, "{@link $1}: ")),
    ),
    ...tagged("example").flatMap((one) => ["**Example**", one]),
  ];
}

function list(title: string, items: string[]): string[] {
  if (items.length === 0) return [];
  return [`**${title}**`, items.map((item) => `- ${item.replace(/\n\s*/g, "\n  ")}`).join("\n")];
}

function resolveLinks(page: string, declarations: Declaration[]): string {
  const anchors = new Map<string, string>();
  for (const declaration of declarations) {
    const anchor = anchorOf(headingOf(declaration));
    anchors.set(declaration.name, anchor);
    for (const member of declaration.members) {
      const target = member.isMethod ? anchorOf(memberHeading(declaration.name, member)) : anchor;
      anchors.set(`${declaration.name}.${member.name}`, target);
    }
  }
  const unknown = new Set<string>();
  const linked = page.replace(/\{@link\s+([\w.]+)\}/g, (_, name: string) => {
    const anchor = anchors.get(name);
    if (anchor) return `[\`${name}\`](#${anchor})`;
    if (!(name in globalThis) && name !== "AssertionError") unknown.add(name);
    return `\`${name}\``;
  });
  if (unknown.size > 0) throw new Error(`the TSDoc has links to names that are not public: ${[...unknown].join(", ")}`);
  return linked;
}
