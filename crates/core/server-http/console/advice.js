// The core's advice names the flags of the command line. This puts the console's fields in their place. Pure.

/** The field that does what a flag does. Forms take their labels from here. */
export const FIELDS = {
  "also-published": "Also judge what was published here",
  assign: "Assigned names",
  ecosystem: "Ecosystems",
  "hide-refused": "Hide refused versions",
  include: "Members",
  key: "Publisher's keys",
  "minimum-age": "Minimum age in days",
  "no-gpg-verify": "Accept content that is not signed",
  "no-upload-to": "Uploads go to",
  "no-upstream": "URL of the upstream",
  "only-fixed": "Spare what has no fix",
  "only-packages": "Leave images out",
  quota: "Quota in GiB",
  readers: "Further readers",
  refuse: "Refuse",
  "report-only": "Only report",
  "require-signature": "Required signers",
  reserve: "Reserved names",
  role: "Role",
  scanner: "Scanners",
  "secret-file": "Signature",
  unrated: "Vulnerabilities without a severity",
  "upload-to": "Uploads go to",
  upstream: "URL of the upstream",
  "upstream-allow": "Private networks",
  "upstream-authority": "Certificate authority",
  "upstream-password-file": "Password or token",
  "upstream-token-file": "Password or token",
  "upstream-user": "User",
};

/** @type {Map<string, string>} */
const BY_FLAG = new Map(Object.entries(FIELDS));

/** These flags do what emptying their field does. */
const EMPTYING = ["no-upload-to", "no-upstream"];

/** Advice that needs more than the name of a field. @type {[RegExp, string][]} */
const PHRASES = [
  [/`gossamer \w+ sync [^`]+`/g, "“Sync now”"],
  [/--option gpg_key=.*/g, `“${FIELDS.key}”, or tick “${FIELDS["no-gpg-verify"]}”`],
  [/ \(in the API: [^)]*\)/g, ""],
  [/`--refuse unrated`/g, `“${FIELDS.unrated}”`],
  [/, or with --upstream-token-file/g, ""],
  [/`report_unsigned` needs `signers`/g, "reporting unsigned images needs --require-signature"],
  [/(?<=or )`allow` of a webhook or cache/g, "--upstream-allow of a webhook"],
  [/\brun (?=`gossamer (?:repo set|webhook set|team add) [^`]*--)/g, "use "],
  [/\b(an?) --(ecosystem|scanner)\b/g, "$1 $2 in --$2"],
  [/\bby a guard's --scanner/g, "by one of a guard's --scanner"],
  [/`gossamer login --user NAME`/g, "“Change password”"],
];

/** Text in backticks, or a flag with the word in capitals that stands for its value. */
const QUOTED_OR_FLAG = /`([^`]*)`|(?<![\w/=-])--([a-z][a-z-]*)(?: [A-Z][A-Z=]+\b)?/g;
const PLACEHOLDER = /^[A-Z=]*$|…/;

/** The commands that the console has forms for. What follows them is the name of what they change. */
const WITH_FORM = /^(?:gossamer (?:repo set|team set|team add|webhook set) ?(\S*).*)?$/;

/** @param {string} flag Without its dashes. */
const option = (flag) => `option “${flag.replaceAll("-", " ")}”`;

/** @param {string} flag Without its dashes. */
function named(flag) {
  if (!BY_FLAG.has(flag)) return `the command line's ${option(flag)}`;
  return `${EMPTYING.includes(flag) ? "an empty " : ""}“${BY_FLAG.get(flag)}”`;
}

/** @param {string} value */
const bracketed = (value) => (PLACEHOLDER.test(value) ? "" : ` (${value})`);

/** @param {string} quoted A command or some flags, without the backticks. */
function commandInWords(quoted) {
  const [command, ...rest] = quoted.split(/(?:^| )--(?=[a-z])/);
  const isOurs = command === "" || command.startsWith("gossamer ");
  if (rest.length === 0 || !isOurs) return `\`${quoted}\``;
  const flags = rest.map((text) => ({ flag: text.split(" ")[0], value: text.split(" ").slice(1).join(" ") }));
  const fields = flags.filter(({ flag }) => flag !== "remove");
  if (fields.length === 0 && !command) return named("remove");
  const form = command.match(WITH_FORM);
  if (command && !(form && fields.every(({ flag }) => BY_FLAG.has(flag)))) {
    const options = flags.map(({ flag, value }) => option(flag) + bracketed(value));
    return `\`${command}\` with its ${options.join(" and ")}`;
  }
  const removes = fields.length < flags.length;
  const all = fields.map(({ flag, value }) => named(flag) + (removes ? ` without ${value}` : bracketed(value)));
  const subject = form?.[1] ?? "";
  return all.join(" and ") + (PLACEHOLDER.test(subject) ? "" : ` of ${subject}`);
}

/** @param {string} text An error or a warning of the core or of a plugin. */
export function inWords(text) {
  const rephrased = PHRASES.reduce((sofar, [phrase, words]) => sofar.replace(phrase, words), text);
  return rephrased.replace(QUOTED_OR_FLAG, (_, quoted, flag) => (flag ? named(flag) : commandInWords(quoted)));
}

/** For the core's warnings, which have neither a capital nor a full stop. @param {string} text */
export function sentence(text) {
  const beginsWithName = /^\S*[/@:]\S/.test(text);
  const first = beginsWithName ? text.charAt(0) : text.charAt(0).toUpperCase();
  return `${first}${text.slice(1).replace(/\.$/, "")}.`;
}
