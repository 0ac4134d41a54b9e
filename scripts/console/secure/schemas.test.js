/** The page Schemas, and records that are decoded with their schemas. */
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
  refusal,
  row,
  runFormCommand,
  runPageCommand,
  settle,
  until,
  useSecureCluster,
  visit,
} = require('./support.js');

const REGISTRY = '/api/v1/registry';
const TOPIC = 'schemas-orders';
const SUBJECT = `${TOPIC}-value`;
const pageOf = subject => `/schemas?subject=${encodeURIComponent(subject)}`;
const register = (subject, schema, schemaType) =>
  call(`${REGISTRY}/subjects/${encodeURIComponent(subject)}/versions`, { schema: JSON.stringify(schema), schemaType });
const order = (scale, ...fields) => ({
  type: 'record',
  name: 'Order',
  fields: [
    { name: 'id', type: 'long' },
    { name: 'total', type: { type: 'bytes', logicalType: 'decimal', precision: 9, scale } },
    ...fields,
  ],
});

useSecureCluster();

test('an empty registry explains how it gets schemas', async () => {
  const page = await logIn(ADMIN, '/schemas');
  await headline('The registry has no subjects');
  await page.getByText('dmq schema add').waitFor();
  await checkPage(page);
});

test('records are decoded and searched as JSON, or shown as bytes with the reason', async () => {
  const { id } = await register(SUBJECT, order(2));
  dmq([
    'topic',
    'create',
    TOPIC,
    '-p',
    '1',
    '-c',
    'confluent.value.schema.validation=true',
    '-c',
    'schema.validation.mode=report',
  ]);
  await settle();
  dmq(['produce', TOPIC, '--schema', SUBJECT], {
    input: '{"id":9007199254740993,"total":"19.90"}\n{"id":2,"total":"5.00"}\n',
  });
  await call(`/api/v1/topics/${TOPIC}/records`, {
    records: [{ value: { base64: Buffer.from([0, 0, 0, 0, id, 0x80]).toString('base64') } }],
  });
  await until(
    `/api/v1/topics/${TOPIC}/partitions/0/records?offset=earliest&format=decoded`,
    ({ records }) => records.length === 3 && records[0].valueFormat === 'decoded',
  );

  const page = await logIn(ADMIN, `/topics/${TOPIC}`);
  const panel = page.getByRole('complementary', { name: 'Record' });
  await page.getByText('Validation mode report: brokers accept and report values').waitFor();
  await row('Not decoded').click();
  await panel.getByText(/^Not decoded: .*Order\.id/).waitFor();
  await checkPage(page, 'a record that fails');
  await row('{"id":9007199254740993,"total":"19.90"}').click();
  await panel.getByRole('link', { name: `${SUBJECT}, version 1` }).waitFor();
  assert.equal(await button('Produce again…').count(), 0);
  await checkPage(page, 'a decoded record');
  assert.equal(await runPageCommand(page, 'dmq'), '{"id":9007199254740993,"total":"19.90"}\n');
  assert.equal(JSON.parse(await runPageCommand(page, 'curl')).records[0].value.total, '19.90');

  await page.getByLabel('Raw bytes').check();
  await panel.getByText(/^00 00 00 00 \w\w 82 80/).waitFor();
  await page.getByLabel('Raw bytes').uncheck();
  await page.getByLabel('Text in the value, or a condition').fill('value.id<5');
  await button('Search').click();
  await page.getByText('Searched 3 of 3 offsets in partition 0, 1 match.').waitFor();
  await row('"total":"5.00"').waitFor();

  await page.locator('.answer').getByRole('link', { name: SUBJECT }).click();
  await headline(`${SUBJECT} has 1 version.`);
});

test('a version is registered from the page, and new records use it', async () => {
  const topic = 'schemas-form';
  await register(`${topic}-key`, 'string');
  await register(`${topic}-value`, order(2));
  dmq(['topic', 'create', topic, '-p', '1']);
  await settle();
  const page = await logIn(ADMIN, pageOf(`${topic}-value`));
  const form = page.getByRole('dialog');
  const edit = field =>
    form.getByLabel('Avro schema').fill(JSON.stringify(order(2, { name: 'note', type: 'string', ...field })));
  await button('New version…').click();
  await edit({});
  await form.getByText('This schema is not compatible').waitFor();
  await checkPage(page, 'an incompatible version');
  await edit({ default: '' });
  await form.getByText('This schema is compatible').waitFor();
  await button('Register').click();
  await headline(`${topic}-value has 2 versions.`);

  await visit(`/topics/${topic}`);
  await button('Produce a record…').click();
  await form.getByText(`latest version of ${topic}-key and ${topic}-value`).waitFor();
  await form.getByLabel('Key').fill('ann');
  await form.getByLabel('Value').fill('{"id": 9007199254740993,\n"total": "1.50"}');
  await checkPage(page, 'produce with a schema');
  await runFormCommand(page, 'dmq');
  await runFormCommand(page, 'curl');
  await button('Produce').click();
  await page.getByText(`Written to ${topic}, partition 0, offset 2.`).waitFor();
  const lines = dmq(['consume', topic, '--json']).trim().split('\n');
  assert.deepEqual(
    lines.map(JSON.parse).map(it => [it.key, it.keySchema.version, it.valueSchema.version]),
    Array(3).fill(['ann', 1, 2]),
  );
  assert.ok(lines.every(line => line.includes('9007199254740993')));
  await row('"note":""').waitFor();
  assert.equal(await page.getByRole('columnheader', { name: 'Schema' }).count(), 0);
});

/** sr#1446, sr#1874: subjects with a slash. */
test('two versions are compared with their findings', async () => {
  const subject = 'schemas/shop/order.avsc';
  const config = `${REGISTRY}/config/${encodeURIComponent(subject)}`;
  await call(config, { compatibility: 'NONE' }, 'PUT');
  for (const schema of [order(2), order(4), order(4, { name: 'currency', type: 'string' })])
    await register(subject, schema);
  await call(config, { compatibility: 'BACKWARD' }, 'PUT');

  const page = await logIn(ADMIN, '/schemas');
  await row(new RegExp(`${subject}\\s*Avro\\s*3`)).waitFor();
  await checkPage(page, 'subjects');
  assert.match(await runPageCommand(page, 'dmq'), /schemas\/shop\/order/);
  await row(subject).getByRole('link').click();
  await page.getByText('New consumers must read the records of the previous version.').waitFor();
  await page.getByText('"currency"').waitFor();
  await checkPage(page, 'a subject');
  assert.match(await runPageCommand(page, 'dmq'), /currency/);
  assert.equal(JSON.parse(await runPageCommand(page, 'curl')).version, 3);

  await page.getByLabel('Compare with').selectOption('1');
  await headline(`Version 3 of ${subject} is not compatible with version 1.`);
  await page.locator('.why li', { hasText: /Error at Order\.currency.*Fix: /s }).waitFor();
  await page.locator('.diff .removed', { hasText: '"scale": 2' }).waitFor();
  await checkPage(page, 'a difference');
  assert.match(await runPageCommand(page, 'curl'), /"version": 1.*"version": 3/s);

  await page.getByRole('combobox', { name: /^Version/ }).selectOption('2');
  await page.waitForURL(/version=2&compare=1/);
  await page.reload();
  await headline(`Version 2 of ${subject} is compatible with version 1, with 1 warning.`);
  assert.match(await runPageCommand(page, 'dmq'), /scale/);
});

test('20,000 subjects are listed in pages, and found by the search', async () => {
  const json = Array.from({ length: 20_000 }, (_, i) => `many/${String(i).padStart(5, '0')}`);
  const page = await logIn(ADMIN, '/schemas', { [`${REGISTRY}/subjects`]: route => route.fulfill({ json }) });
  await headline('The registry has 20,000 subjects');
  await button('Next').click();
  await row('many/00050').waitFor();
  assert.equal(await page.locator('main tbody tr').count(), 50);
  await page.keyboard.press('Control+k');
  await page.keyboard.type('19999');
  await page.getByRole('option', { name: 'many/19999' }).click();
  await page.getByRole('alert').getByText("Subject 'many/19999' not found.").waitFor();
});

test('a user sees the subjects of their topics, and which permission is missing', async () => {
  const guest = await logIn(GUEST, '/schemas');
  await headline('The registry has no subjects that you may read.');
  await visit(pageOf(SUBJECT));
  await refusal(guest, `--subject ${SUBJECT}`);
  await checkPage(guest);

  await addUser('schemas-reader');
  dmq(['acl', 'add', 'schemas-reader', 'read', '--topic', TOPIC]);
  await settle();
  const page = await logIn('schemas-reader', '/schemas');
  await headline('The registry has 1 subject that you may read.');
  await row(SUBJECT).getByRole('link').click();
  await page.getByText('"total"').waitFor();
  await refusal(page, 'DescribeConfigs');
  await checkPage(page);
});
