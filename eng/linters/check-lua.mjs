// Runs Luacheck on each script with its fragments inserted, so that it finds the names that no fragment defines.
// Reports each finding at its line in the original file.
import { execFileSync, spawnSync } from "node:child_process";
import fs from "node:fs";
import path from "node:path";

// Tests need the faults of these scripts.
const faultyScripts = ["including-nothing"];
// RegionGuard.cs replaces these lines with a fragment.
const regionMarkers = new Map([
  ["--@unless-region-is-handed-over", "refuse-while-handed-over"],
  ["--@free-lease-of-other-region", "free-lease-of-other-region"],
]);

const nameOf = file => path.basename(file, ".lua");
const files = execFileSync("git", ["ls-files", "--cached", "--others", "--exclude-standard", "*.lua"])
  .toString()
  .split("\n")
  .filter(file => fs.existsSync(file) && !faultyScripts.includes(nameOf(file)));
const fragments = new Set();

/** Returns the lines of a file with its fragments, as RedisScript.cs inserts them. */
function expand(file) {
  const lines = fs.readFileSync(file, "utf8").split("\n");
  return lines.flatMap((text, index) => {
    const origin = `${file}:${index + 1}`;
    const name = /^\s*--@include\s+(?<name>\S+)/.exec(text)?.groups.name ?? regionMarkers.get(text.trim());
    if (!name) {
      // C# code replaces placeholders such as @LENGTH@.
      return { origin, text: text.replaceAll(/@[A-Z]+@/g, "0") };
    }

    const fragment = files.find(other => other.startsWith("src/") && nameOf(other) === name);
    if (!fragment) {
      throw new Error(`${origin}: The fragment ${name}.lua does not exist.`);
    }

    fragments.add(fragment);
    return expand(fragment);
  });
}

function check({ file, lines }) {
  const input = lines.map(line => line.text).join("\n");
  const options = ["--filename", file, "--config", "eng/linters/luacheckrc", "--formatter", "plain", "--codes"];
  const result = spawnSync("luacheck", ["-", ...options], { input, encoding: "utf8" });
  const matches = [...result.stdout.matchAll(/:(?<line>\d+):\d+: (?<message>.*)/g)];
  if (result.status !== 0 && matches.length === 0) {
    throw new Error(`Luacheck has failed for ${file}: ${result.stdout}${result.stderr}`);
  }

  const originOf = number => lines[number - 1].origin;
  return matches.map(({ groups }) => ({
    script: file,
    origin: originOf(groups.line),
    message: groups.message.replace(/on line (\d+)/, (_, number) => `at ${originOf(number)}`),
  }));
}

const scripts = files
  .map(file => ({ file, lines: expand(file) }))
  .filter(script => !fragments.has(script.file));
const findings = scripts.flatMap(check);

/** A name in a fragment counts as unused only if no script uses it. */
function isUsedElsewhere({ origin, message }) {
  const isAboutUnusedName = /^\(W[23]/.test(message);
  const containing = scripts.filter(script => script.lines.some(line => line.origin === origin));
  const equal = findings.filter(other => other.origin === origin && other.message === message);
  return isAboutUnusedName && equal.length < containing.length;
}

for (const { origin, message, script } of findings.filter(finding => !isUsedElsewhere(finding))) {
  console.log(`${origin}: ${message}, in the script ${nameOf(script)}`);
  process.exitCode = 1;
}
