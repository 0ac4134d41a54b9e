/** Permissions, quotas and the audit log. */
const assert = require('node:assert/strict');
const { test } = require('node:test');
const {
  ADMIN,
  addUser,
  button,
  call,
  checkPage,
  dmq,
  headline,
  logIn,
  loginOf,
  row,
  runFormCommand,
  runPageCommand,
  settle,
  until,
  useSecureCluster,
} = require('./support.js');

const { CONSOLE } = process.env;

useSecureCluster();

const aclsOf = async user =>
  (await call(`/api/v1/metadata/acls?principal=User:${user}`)).acls.map(({ principal, ...acl }) => acl);
const produceAs = (user, topic, value) =>
  fetch(`${CONSOLE}/api/v1/topics/${topic}/records`, {
    method: 'POST',
    headers: { ...loginOf(user), 'content-type': 'application/json' },
    body: JSON.stringify({ records: [{ value }] }),
  });

test('the form and both of its commands add the same ACLs', async () => {
  const page = await logIn(ADMIN, '/permissions');
  await button('Allow or deny…').click();
  await page.getByLabel('Activity').selectOption('consume');
  await page.getByLabel('Topics').fill('acl-orders, acl-logs-*');
  await page.getByLabel('Consumer group').fill("acl's group");
  await page.getByLabel('Only from').fill('10.0.0.0/8');
  for (const way of ['dmq', 'curl', 'form']) {
    await page.getByLabel(/^User/).fill(`acl-${way}`);
    await page.getByText(`acl-${way} may read topics that begin with acl-logs- from 10.0.0.0/8`).waitFor();
    if (way !== 'form') await runFormCommand(page, way);
  }
  await checkPage(page, 'the form for permissions');
  await button('Save').click();
  await page.getByText('Saved 3 ACLs.').waitFor();
  assert.equal((await aclsOf('acl-dmq')).length, 3);
  for (const user of ['acl-curl', 'acl-form']) assert.deepEqual(await aclsOf(user), await aclsOf('acl-dmq'));

  await page.getByLabel('Filter').fill('acl- group');
  await headline('3 ACLs with “acl- group”.');
  await checkPage(page, 'permissions');
  await settle();
  for (const way of ['dmq', 'curl', 'form']) {
    await row(`acl-${way} may consume as the group`).getByRole('button', { name: 'Remove…' }).click();
    await button('Remove').waitFor();
    if (way !== 'form') await runFormCommand(page, way);
    await button(way === 'form' ? 'Remove' : 'Cancel').click();
    await until(`/api/v1/metadata/acls?principal=User:acl-${way}`, ({ acls }) => acls.length === 2);
  }
});

test('a refusal in the audit log leads to the rule that decides', async () => {
  dmq(['topic', 'create', 'acl-payroll']);
  dmq(['role', 'add', 'acl-writers', 'acl-bob']);
  dmq(['allow', 'Role:acl-writers', 'produce', 'acl-*']);
  dmq(['deny', 'acl-bob', 'produce', 'acl-payroll']);
  await addUser('acl-bob');
  assert.equal((await produceAs('acl-bob', 'acl-payroll', 1)).status, 403);

  const page = await logIn(ADMIN, '/audit');
  await row(/acl-bob may not/).waitFor();
  await page.getByLabel('User').fill('acl-bob');
  await page.getByLabel('Kind').selectOption('logins');
  await row('Logged in with a password').waitFor();
  await page.getByLabel('Kind').selectOption('refusals');
  await headline(/^\d+ refusals? in the last 24h/);
  for (const text of await page.locator('main tbody tr').allTextContents()) assert.match(text, /acl-bob.*Refused/s);
  await checkPage(page, 'the audit log');
  for (const program of ['dmq', 'curl'])
    assert.match(await runPageCommand(page, program), /missing Write permission on Topic `acl-payroll`/);
  await page.getByLabel('Until').fill('2020-01-01 12:00');
  await headline(/^No entries in the 24h before 2020-01-01/);
  await page.getByLabel('Until').fill('');

  await row('acl-payroll').getByRole('button', { name: 'Allow…' }).click();
  await page.getByText('A DENY takes precedence: acl-bob may not write to the topic acl-payroll.').waitFor();
  await button('Cancel').click();
  await row('acl-payroll').getByRole('link', { name: 'Why?' }).click();
  await headline('No, this is refused.');
  await page.getByText('This ACL decides: acl-bob may not write to the topic acl-payroll.').waitFor();
  assert.match(await runPageCommand(page, 'dmq'), /^no: acl-bob may not write/);
  await page.getByLabel('Name').fill('acl-orders');
  await page
    .getByText('This ACL decides: users with the role acl-writers may write to topics that begin with acl-.')
    .waitFor();
  await headline('Yes, this is allowed.');
  await checkPage(page, 'why');
  await page.getByLabel('User').fill(ADMIN);
  await page.getByText('admin is in security.superUsers').waitFor();
});

test('the pages of the audit log have no gaps', async () => {
  dmq(['allow', 'acl-busy', 'admin']);
  await addUser('acl-busy');
  for (let i = 0; i < 110; i++) {
    const principal = 'User:acl-many';
    const body = {
      remove: [{ principal }],
      add: [
        { principal, resourceType: 'TOPIC', resourceName: `acl-many-${i}`, operation: 'READ', permission: 'ALLOW' },
      ],
    };
    const response = await fetch(`${CONSOLE}/api/v1/metadata/acls`, {
      method: 'POST',
      headers: { ...loginOf('acl-busy'), 'content-type': 'application/json' },
      body: JSON.stringify(body),
    });
    assert.ok(response.ok, await response.text());
  }
  await until('/api/v1/lists/audit?user=acl-busy&kind=changes', ({ entries }) =>
    entries[0]?.message.includes('acl-many-109'),
  );
  const page = await logIn(ADMIN, '/audit?user=acl-busy&kind=changes');
  await headline('At least 100 entries in the last 24h.');
  await button('Search older entries').click();
  await headline('110 entries in the last 24h.');
});

test('a quota is set with a unit, throttles a client and is removed', async () => {
  dmq(['topic', 'create', 'acl-bulk']);
  dmq(['allow', 'acl-bulk', 'produce', 'acl-bulk']);
  await addUser('acl-bulk');
  const limits = async () =>
    (await call('/api/v1/metadata/quotas')).quotas.find(it => it.entity.user === 'acl-bulk')?.limits;
  const page = await logIn(ADMIN, '/quotas');
  await button('Set a quota…').click();
  await page.getByLabel(/^User/).fill('acl-bulk');
  for (const [program, text, value] of [
    ['dmq', '2MiB/s', 2 << 20],
    ['curl', '3MB/s', 3e6],
  ]) {
    await page.getByLabel(/^Limit/).fill(text);
    await runFormCommand(page, program);
    assert.deepEqual(await limits(), { producer_byte_rate: value });
  }
  await page.getByLabel(/^Limit/).fill('fast');
  await button('Set quota').click();
  await page.getByRole('dialog').getByRole('alert').getByText('fast').waitFor();
  await page.getByLabel(/^Limit/).fill('1kB/s');
  await button('Set quota').click();
  await row(/user acl-bulk.*1kB\/s/s).waitFor();

  await settle();
  // The debt lasts for minutes.
  await produceAs('acl-bulk', 'acl-bulk', 'x'.repeat(500_000));
  await headline('User acl-bulk is throttled.');
  assert.match(dmq(['cluster', 'clients']), /Throttled by producer_byte_rate on broker \d+: user acl-bulk/);
  await checkPage(page, 'quotas');
  await row('acl-bulk').getByRole('button', { name: 'Remove…' }).click();
  await button('Remove').click();
  await row('acl-bulk').waitFor({ state: 'detached' });
  await until('/api/v1/connections', ({ throttled }) => !throttled);
});
