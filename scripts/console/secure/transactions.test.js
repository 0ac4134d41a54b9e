/** The page Transactions, with a transaction that kcat keeps open. */
const assert = require('node:assert/strict');
const { spawn } = require('node:child_process');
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
  runPageCommand,
  settle,
  until,
  useSecureCluster,
} = require('./support.js');

const ID = 'checkout/7';
const TOPIC = 'transactions-orders';
const GROUP = 'transactions-billing';
const LIST = '/api/v1/transactional-ids?filter=checkout';
const PAGE = '/transactions?filter=checkout';
let producer;

useSecureCluster();
before(async () => {
  dmq(['topic', 'create', TOPIC, '-p', '1']);
  await settle();
  dmq(['produce', TOPIC], { input: 'first\n' });
  await call(`/api/v1/groups/${GROUP}/offsets`, { to: 'latest', topics: [{ topic: TOPIC }], dryRun: false });
  const settings = ['-X', `transactional.id=${ID}`, '-X', 'transaction.timeout.ms=600000'];
  producer = spawn(
    'kcat',
    ['-F', `${process.env.CLUSTER_DIR}/data/security/librdkafka.conf`, '-P', '-t', TOPIC, ...settings],
    { stdio: ['pipe', 'ignore', 'ignore'] },
  );
  // kcat reads its input in blocks, and commits at its end.
  producer.stdin.write('an order\n'.repeat(1000));
  await until(LIST, ({ transactions }) => transactions[0]?.partitions[0]?.startOffset === 1);
});
after(() => producer?.kill('SIGKILL'));

async function abort(page) {
  await row(ID).getByRole('button', { name: 'Abort…' }).click();
  await page.getByLabel('to confirm').fill(ID);
  await button('Abort').click();
}

test('a user without the permission sees no id, and the command that grants it', async () => {
  const page = await logIn(GUEST, '/transactions');
  await headline('No transaction is open.');
  assert.ok(!(await page.locator('main').textContent()).includes(ID));
  await page.getByText(`dmq acl add ${GUEST} describe --transactional-id '*'`).waitFor();
  await checkPage(page);
});

test('a user who may describe a transaction cannot abort it', async () => {
  await addUser('transactions-viewer');
  dmq(['acl', 'add', 'transactions-viewer', 'describe', '--transactional-id', '*']);
  await settle();
  const page = await logIn('transactions-viewer', PAGE);
  await abort(page);
  await refusal(page, `dmq acl add transactions-viewer write --transactional-id ${ID}`);
  assert.equal((await call(LIST)).open, 1);
});

test('an open transaction shows its partitions and the group that it holds back, and is aborted', async () => {
  const page = await logIn(ADMIN, PAGE);
  await headline(`The transaction of ${ID} has been open for`);
  await row(new RegExp(`${ID}.*${TOPIC} 0.*${GROUP}`, 's')).waitFor();
  await checkPage(page);
  for (const program of ['dmq', 'curl']) assert.match(await runPageCommand(page, program), /Ongoing/);
  await abort(page);
  await headline('No transaction with “checkout” is open.');
  await page.getByText('Last transaction of other ids').waitFor();
  await checkPage(page);
  dmq(['produce', TOPIC], { input: 'last\n' });
  assert.equal(dmq(['consume', TOPIC, '--from', 'earliest', '--read-committed', '-n', '2']), 'first\nlast\n');
});
