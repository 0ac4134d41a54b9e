/** The page Mirrors, with a mirror of a cluster of `dmq dev`. */
const assert = require('node:assert/strict');
const { spawn } = require('node:child_process');
const { once } = require('node:events');
const { createInterface } = require('node:readline');
const { after, before, test } = require('node:test');
const {
  ADMIN,
  GUEST,
  addUser,
  button,
  call,
  checkPage,
  dmq,
  headline,
  logIn,
  refusal,
  row,
  runFormCommand,
  runPageCommand,
  settle,
  until,
  useSecureCluster,
} = require('./support.js');

const MIRRORS = '/api/v1/mirrors';
const TOPIC = 'mirrors-orders';
let source;
let restUrl;

async function sendToSource(path, body) {
  const response = await fetch(path, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(body),
  });
  assert.ok(response.ok, await response.text());
}
const produce = number =>
  sendToSource(`${restUrl}/api/v1/topics/${TOPIC}/records`, { records: Array(number).fill({ value: 'order' }) });

useSecureCluster();
before(async () => {
  // The cluster ends with the input of its command.
  const script = `"$DMQ" topic create ${TOPIC} -p 1 >&2 && echo "$DMQ_BOOTSTRAP $DMQ_REST_URL" && cat`;
  const { DMQ_SET, ...env } = process.env;
  source = spawn(env.DMQ, ['dev', '--', 'sh', '-c', script], { env, stdio: ['pipe', 'pipe', 'ignore'] });
  const { value: line = '' } = await createInterface(source.stdout)[Symbol.asyncIterator]().next();
  const [bootstrap, url] = line.split(' ');
  assert.ok(url, 'the source did not start');
  restUrl = url;
  await produce(3);
  dmq(['mirror', 'start', 'legacy', '--from', bootstrap, '--topic', TOPIC, '--no-acls']);
});
after(async () => {
  source.stdin.end();
  if (source.exitCode === null) await once(source, 'exit');
});

test('a user without the permission sees which one is missing', async () => {
  const page = await logIn(GUEST, '/mirrors');
  await refusal(page, '_mirrors/*');
  await checkPage(page);
});

test('a user who may read the state of mirrors cannot stop one', async () => {
  await addUser('mirrors-viewer');
  dmq(['acl', 'add', 'mirrors-viewer', 'read', '--key', '_mirrors/*']);
  await settle();
  const page = await logIn('mirrors-viewer', '/mirrors');
  await button('Stop…').click();
  await button('Stop').click();
  await refusal(page, 'mirrors-viewer');
  assert.equal((await call(MIRRORS)).mirrors[0].stopped, false);
});

test('a mirror shows its lag, and is stopped, resumed and deleted', async () => {
  const page = await logIn(ADMIN, '/mirrors');
  await headline('The mirror legacy has caught up.');
  await page.getByText('Move the clients').click();
  await page.getByText('dmq mirror promote legacy --dry-run').waitFor();
  await checkPage(page);
  assert.match(await runPageCommand(page, 'dmq'), /copying/);

  await button('Stop…').click();
  await button('Stop').click();
  await headline('The mirror legacy is stopped.');
  await until(MIRRORS, ({ mirrors }) => !mirrors[0].runner);
  await produce(7);
  await row(new RegExp(`${TOPIC}\\s*copying\\s*7$`)).waitFor();

  await button('Resume…').click();
  await runFormCommand(page, 'curl');
  await page.keyboard.press('Escape');
  await headline('The mirror legacy has caught up.');

  await button('Delete…').click();
  await page.getByLabel('to confirm').fill('legacy');
  await button('Delete').click();
  await headline('This cluster mirrors no other cluster.');
});

test('restored topics are listed with their backup', async () => {
  const directory = `${process.env.CLUSTER_DIR}/backups`;
  dmq(['backup', 'create', directory, '--topic', TOPIC]);
  dmq(['backup', 'restore', directory, '--topic', TOPIC, '--as', 'mirrors-restored']);
  const page = await logIn(ADMIN, '/mirrors');
  await row('1 topic restored').waitFor();
  await checkPage(page);
});
