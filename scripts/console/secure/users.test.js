/** Users with their passwords, tokens, roles and refusals. */
const assert = require('node:assert/strict');
const { test } = require('node:test');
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
  loginOf,
  refusal,
  row,
  runFormCommand,
  settle,
  tryDmq,
  until,
  useSecureCluster,
  visit,
} = require('./support.js');

useSecureCluster();

const statusWith = async headers =>
  (await fetch(`${process.env.CONSOLE}/api/v1/metadata/controller`, { headers })).status;

/** Returns the secret that the page shows, and checks that it is gone after the receipt is closed. */
async function takeSecret(page) {
  const secret = await page.locator('.secret').textContent();
  assert.ok(secret.length >= 16, secret);
  await button('Close').click();
  await page.locator('.secret').waitFor({ state: 'detached' });
  assert.ok(!((await page.content()) + page.url()).includes(secret));
  return secret;
}

test('an operator adds a user, gives it one topic and sees its refusals without leaving the console', async () => {
  for (const topic of ['users-orders', 'users-payroll']) dmq(['topic', 'create', topic]);
  dmq(['allow', 'users-operator', 'admin']);
  await addUser('users-operator');
  const page = await logIn('users-operator');
  await page.getByRole('link', { name: 'Users', exact: true }).click();
  await button('Add a user…').click();
  await page.getByLabel('Name', { exact: true }).fill('users-shop');
  await button('Add user').click();
  const password = await takeSecret(page);
  await headline('users-shop has no permissions yet.');

  await button('Allow or deny…').click();
  await page.getByLabel('Topics').fill('users-orders');
  await page.getByText('dmq allow users-shop produce users-orders', { exact: true }).waitFor();
  await button('Save').click();
  await headline('users-shop may write to the topic users-orders.');

  await settle();
  const produce = topic =>
    tryDmq(['--user', 'users-shop', 'produce', topic], { input: 'hello\n', env: { DMQ_PASSWORD: password } });
  assert.equal(produce('users-orders').status, 0);
  assert.match(produce('users-payroll').stderr, /may not write to `users-payroll`/);
  await row(/Refused: missing \w+ permission on Topic users-payroll/).waitFor();
  await checkPage(page, 'a user with refusals');

  await row(/Refused.*users-payroll/)
    .getByRole('button', { name: 'Allow…' })
    .click();
  await page.getByLabel('Activity').selectOption('produce');
  await button('Save').click();
  await headline('2 ACLs apply to users-shop.');
  await settle();
  assert.equal(produce('users-payroll').status, 0);
});

test('tokens and roles are added and removed, and then the user', async () => {
  await addUser('users-ci');
  dmq(['allow', 'Role:users-builders', 'consume', 'users-builds']);
  const page = await logIn(ADMIN, '/users/users-ci');
  const urls = [];
  page.on('request', request => urls.push(request.url()));
  await button('Create a token…').click();
  await page.getByLabel(/^Name/).fill('nightly');
  await page.getByLabel('Valid for days').fill('3');
  await button('Create token').click();
  await page.locator('.secret').waitFor();
  await checkPage(page, 'a new token');
  const token = await takeSecret(page);
  await row(/nightly\s*in [23] days/).waitFor();
  assert.equal(await statusWith({ authorization: `Bearer ${token}` }), 200);
  await row('nightly').getByRole('button', { name: 'Revoke…' }).click();
  await button('Revoke').click();
  await row('nightly').waitFor({ state: 'detached' });
  assert.equal(await statusWith({ authorization: `Bearer ${token}` }), 401);
  assert.ok(!urls.join().includes(token));

  await button('Add a role…').click();
  await page.getByLabel(/^Role/).fill('users-builders');
  await runFormCommand(page, 'dmq');
  await runFormCommand(page, 'curl');
  await button('Add role').click();
  await headline('users with the role users-builders may read the topic users-builds.');
  await page.locator('section', { hasText: 'Add a role…' }).getByRole('button', { name: 'Remove…' }).click();
  await button('Remove').click();
  await headline('users-ci has no permissions yet.');

  await button('Delete…').click();
  await page.getByLabel('Type users-ci to confirm').fill('users-ci');
  await button('Delete user').click();
  await row(GUEST).waitFor();
  await until('/api/v1/metadata/users', users => users.every(user => user.name !== 'User:users-ci'));
  await checkPage(page, 'users');
});

test('a typed password is in no command, and only the page of a user replaces it', async () => {
  await addUser('users-ann');
  const page = await logIn(ADMIN, '/users');
  await button('Add a user…').click();
  await page.getByLabel('Name', { exact: true }).fill('users-ann');
  await button('Add user').click();
  await page.getByText('The user users-ann exists.').waitFor();
  await button('Cancel').click();
  assert.equal(await statusWith(loginOf('users-ann')), 200);

  await row('users-ann').getByRole('link').click();
  await button('Set password…').click();
  await page.getByLabel(/^Password/).fill('correct-horse');
  assert.doesNotMatch(await page.getByRole('dialog').textContent(), /correct-horse/);
  await runFormCommand(page, 'curl', '{"password": "from-curl"}');
  assert.equal(await statusWith(loginOf('users-ann', 'from-curl')), 200);
  await button('Set password').click();
  await page.getByText('users-ann has the new password.').waitFor();
  assert.equal(await statusWith(loginOf('users-ann', 'correct-horse')), 200);
});

test('a user without permissions sees what it lacks, and changes nothing', async () => {
  const page = await logIn(GUEST);
  for (const [path, command] of [
    ['/users', 'dmq acl add guest Describe --cluster'],
    [`/users/${ADMIN}`, 'dmq acl add guest Describe --cluster'],
    ['/permissions', 'dmq acl add guest Describe --cluster'],
    ['/permissions?tab=why', 'dmq acl add guest Describe --cluster'],
    ['/quotas', 'dmq acl add guest DescribeConfigs --cluster'],
    ['/audit', 'dmq allow guest consume __audit'],
  ]) {
    await visit(path);
    await refusal(page, command);
  }
  await checkPage(page, 'a refusal');
  await page.keyboard.press('Control+k');
  await page.keyboard.type('grant a permission');
  await page.keyboard.press('Enter');
  await page.getByLabel(/^User/).fill(GUEST);
  await page.getByLabel('Activity').selectOption('admin');
  await button('Save').click();
  await refusal(page, 'dmq acl add guest Alter --cluster');
  assert.deepEqual((await call('/api/v1/metadata/acls?principal=User:guest')).acls, []);
});
