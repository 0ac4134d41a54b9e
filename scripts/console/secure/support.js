/**
 * Shared by the tests for a secure cluster, which `run.sh --secure` starts. The files run one after
 * another and share the cluster. Each uses its own names, and leaves the cluster healthy.
 */
const assert = require('node:assert/strict');
const { spawnSync } = require('node:child_process');
const { before } = require('node:test');
const support = require('../support.js');

const { CLUSTER_DIR, DMQ } = process.env;
/** A user with all permissions, and one without any. No test changes them. */
const ADMIN = 'admin';
const GUEST = 'guest';
const passwordOf = user => `password-of-${user}`;
const loginOf = (user, password = passwordOf(user)) => ({ authorization: `Basic ${btoa(`${user}:${password}`)}` });
/** With these variables, `dmq` uses the certificate of the administrator. */
const ENVIRONMENT = { ...process.env, DMQ_SERVICES: `${CLUSTER_DIR}/data/services.running.json` };

/** Runs `dmq`, and returns its status and output. The options are those of `spawnSync`. */
const tryDmq = (args, { env, ...options } = {}) =>
  spawnSync(DMQ, args, {
    encoding: 'utf8',
    cwd: CLUSTER_DIR,
    timeout: 60_000,
    env: { ...ENVIRONMENT, ...env },
    ...options,
  });

/** Runs `dmq` as the administrator. It must succeed. Returns its output. */
function dmq(args, options) {
  const { status, stdout, stderr } = tryDmq(args, options);
  assert.equal(status, 0, `dmq ${args.join(' ')}: ${stderr}`);
  return stdout;
}

const call = (path, body, method) => support.call(path, body, method, loginOf(ADMIN));
const until = (path, condition) => support.until(path, condition, loginOf(ADMIN));

/** Waits until all processes have applied the changes so far, such as a new user or permission. */
async function settle() {
  const { version } = await call('/api/v1/metadata/cluster?consistency=linearizable');
  const { brokers, activeMetadataNodes } = await until(
    '/api/v1/metadata/cluster',
    cluster => cluster.version >= version,
  );
  const read = url =>
    JSON.parse(
      spawnSync('curl', ['-s', '-K', `${CLUSTER_DIR}/data/security/curl.conf`, url], { encoding: 'utf8' }).stdout ||
        '{}',
    );
  const applied = [
    ...activeMetadataNodes.map(
      ({ url }) =>
        () =>
          read(`${url.replace('http:', 'https:')}/api/v1/metadata/acls?resourceName=-`).metadataVersion,
    ),
    ...brokers.map(
      ({ host, port }) =>
        () =>
          read(`https://${host}:${port}/api/v1/storage/status`).metadataVersion,
    ),
  ];
  const deadline = Date.now() + 20_000;
  for (const appliedVersion of applied) {
    while (!(appliedVersion() >= version)) {
      assert.ok(Date.now() < deadline, `a process has not applied the metadata version ${version}`);
      await new Promise(resolve => setTimeout(resolve, 20));
    }
  }
}

/** Creates a user without permissions, with whom `logIn` works. */
async function addUser(user) {
  await call(`/api/v1/metadata/users/${user}/password`, { password: passwordOf(user) }, 'PUT');
  await settle();
}

/** Call this once in each test file, instead of `useBrowser`. */
function useSecureCluster() {
  support.useBrowser();
  before(async () => {
    const known = JSON.parse(dmq(['user', 'list', '-o', 'json'])).map(user => user.name);
    for (const user of [ADMIN, GUEST].filter(user => !known.includes(`User:${user}`)))
      dmq(['user', 'add', user, '--password-stdin'], { input: passwordOf(user) });
    await until('/api/v1/overview', support.isHealthy);
    await settle();
  });
}

/**
 * Opens a path in a new page of this user. `routes` maps URLs to handlers that replace their
 * responses. A page that is already loaded can send requests past a new handler.
 */
async function logIn(user, path = '/', routes = {}) {
  const page = await support.newPage();
  for (const [url, handler] of Object.entries(routes)) await page.route(url, handler);
  const response = await page.request.post('/api/v1/session', { data: { user, password: passwordOf(user) } });
  assert.ok(response.ok(), await response.text());
  await page.goto('/');
  await page.locator('main h1').waitFor();
  await support.visit(path);
  return page;
}

/** Waits until the page or its form names a missing permission. `text` can be a part of the command that grants it. */
const refusal = (page, text) => page.locator('.refusal', { hasText: text }).first().waitFor();

/** Waits for a form, and runs its `dmq` or `curl` command as the administrator. Returns the output. */
const runFormCommand = (page, program, input) => runShownCommand(page, 'dialog[open] form > .command', program, input);

/** Like `runFormCommand`, for the command at the foot of the page. */
async function runPageCommand(page, program) {
  await page.locator('.foot').getByRole('button', { name: program, exact: true }).click();
  return runShownCommand(page, '.foot code', program);
}

async function runShownCommand(page, selector, program, input) {
  const shown = page.locator(selector, { hasText: new RegExp(`(^|\\$ |\\| )${program} `) });
  const command = (await shown.textContent())
    .replace(/^\$ /, '')
    .replaceAll(/curl -u \S+/g, `curl --fail-with-body -u ${ADMIN}:${passwordOf(ADMIN)}`);
  const script = `set -eo pipefail; dmq() { "$DMQ" "$@"; }; ${command}`;
  const { status, stdout, stderr } = spawnSync('bash', ['-c', script], {
    encoding: 'utf8',
    cwd: CLUSTER_DIR,
    timeout: 60_000,
    env: ENVIRONMENT,
    input,
  });
  assert.equal(status, 0, `${command}: ${stdout}${stderr}`);
  return stdout;
}

module.exports = {
  ...support,
  ADMIN,
  ENVIRONMENT,
  GUEST,
  addUser,
  call,
  dmq,
  logIn,
  loginOf,
  passwordOf,
  refusal,
  runFormCommand,
  runPageCommand,
  settle,
  tryDmq,
  until,
  useSecureCluster,
};
