/** `Ctrl K`. */
const assert = require('node:assert/strict');
const { spawn } = require('node:child_process');
const { test } = require('node:test');
const { ADMIN, GUEST, addUser, call, checkPage, dmq, logIn, settle, until, useSecureCluster } = require('./support.js');

useSecureCluster();

/** Types a text into the open search, and waits for a result. */
async function find(page, text, name, kind) {
  await page.getByRole('combobox', { name: 'Search' }).fill(text);
  const option = page.getByRole('option', { name: `${name} ${kind}`, exact: true });
  await option.waitFor();
  return option;
}

test('the search finds everything that has a name, and reads nothing before it opens', async t => {
  await addUser('find-user');
  for (const command of [
    'topic create find-topic',
    'topic create find-gone',
    'topic delete find-gone',
    'role add find-role find-user',
    'token create find-user find-token',
    'quota set --client-id find-quota request_percentage=90',
    'kv put Find/key 1',
    'job add find-queue 1 --create',
    'job schedule find-queue find-schedule --every 24h',
  ])
    dmq(command.split(' '));
  t.after(() => dmq(['quota', 'delete', '--client-id', 'find-quota']));
  await settle();
  const consumer = spawn(
    'kcat',
    [
      '-F',
      `${process.env.CLUSTER_DIR}/data/security/librdkafka.conf`,
      '-X',
      'client.id=find-client',
      '-G',
      'find-group',
      'find-topic',
    ],
    { stdio: 'ignore' },
  );
  t.after(() => consumer.kill('SIGKILL'));
  const producer = spawn(
    'kcat',
    [
      '-F',
      `${process.env.CLUSTER_DIR}/data/security/librdkafka.conf`,
      '-X',
      'transactional.id=find-transaction',
      '-P',
      '-t',
      'find-topic',
    ],
    { stdio: ['pipe', 'ignore', 'ignore'] },
  );
  t.after(() => producer.kill('SIGKILL'));
  await until('/api/v1/find?filter=find-', found => found.length === 2);
  await until('/api/v1/connections', ({ clients }) => clients.some(it => it.client.clientId === 'find-client'));
  await until('/api/v1/transactional-ids?filter=find-', ({ transactions }) => transactions.length);

  const urls = [];
  const page = await logIn(ADMIN, '/', {
    // A real mirror would need a second cluster.
    '/api/v1/kv/keys?prefix=_mirrors*': route =>
      route.fulfill({ json: { keys: [{ key: '_mirrors/definitions/find-mirror' }] } }),
  });
  assert.deepEqual(
    await page.evaluate(() =>
      performance
        .getEntriesByType('resource')
        .map(it => it.name)
        .filter(url => /\/api\/v1\/(metadata\/(users|quotas|deleted-topics)|kv\/keys\?limit|settings)/.test(url)),
    ),
    [],
  );
  page.on('request', request => urls.push(request.url()));
  await page.keyboard.press('Control+k');
  for (const [name, kind] of [
    ['find-topic', 'topic'],
    ['find-group', 'group'],
    ['102', 'broker'],
    ['2', 'metadata node'],
    ['find-queue', 'queue'],
    ['find-schedule', 'schedule of find-queue'],
    ['Find/key', 'key'],
    ['find-client', 'client'],
    ['find-user', 'user'],
    ['find-token', 'token of find-user'],
    ['find-role', 'role'],
    ['client find-quota', 'quota'],
    ['log.retention.ms', 'broker setting'],
    ['find-transaction', 'transaction'],
    ['find-mirror', 'mirror'],
    ['find-gone', 'deleted topic'],
    ['Audit log', 'page'],
    ['Add a user', 'action'],
  ])
    await find(page, name, name, kind);
  assert.equal(urls.filter(url => url.endsWith('/metadata/users')).length, 1);
  await find(page, 'find', 'find-topic', 'topic');
  await checkPage(page, 'the search');
  await (await find(page, 'role find', 'find-role', 'role')).click();
  await page.locator('main tbody tr', { hasText: 'find-user' }).waitFor();
  assert.equal(await page.locator('main tbody tr').count(), 1);
});

test('keys after the first ones are found by their beginning', async () => {
  const page = await logIn(ADMIN, '/', {
    '/api/v1/kv/keys?limit=*': route =>
      route.fulfill({ json: { keys: Array.from({ length: 200 }, (_, i) => ({ key: `a/${i}` })) } }),
  });
  await call('/api/v1/kv/keys/find/Late', { value: 1 }, 'PUT');
  await page.keyboard.press('Control+k');
  await (await find(page, 'find/L', 'find/Late', 'key')).click();
  await page.locator('main h1', { hasText: '1 key with “find/Late”' }).waitFor();
});

test('a source that fails, hangs or is refused does not affect the others', async () => {
  const page = await logIn(ADMIN, '/', {
    '/api/v1/metadata/quotas': route => route.abort(),
    '/api/v1/connections': () => {},
  });
  await page.keyboard.press('Control+k');
  await find(page, GUEST, GUEST, 'user');
  await page.getByText(/The search has failed for .*quotas/).waitFor();

  const guest = await logIn(GUEST);
  await guest.keyboard.press('Control+k');
  await find(guest, '101', '101', 'broker');
  await guest.getByText(/You lack the permission to search .*users/).waitFor();
});
