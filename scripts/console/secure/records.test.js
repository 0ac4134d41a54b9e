/** The produce form and the search of records. */
const assert = require('node:assert/strict');
const { test } = require('node:test');
const {
  ADMIN,
  GUEST,
  button,
  checkPage,
  dmq,
  logIn,
  refusal,
  row,
  runFormCommand,
  runPageCommand,
  settle,
  until,
  useSecureCluster,
} = require('./support.js');

useSecureCluster();

async function createTopic(name) {
  dmq(['topic', 'create', name]);
  await settle();
  await until(`/api/v1/topics/${name}/partitions/0/records`, page => page.records);
}
const contentsOf = topic =>
  dmq(['consume', topic, '--json'])
    .trim()
    .split('\n')
    .map(JSON.parse)
    .map(({ key, value, headers }) => ({ key, value, headers }));

test('the produce form and its commands write the same record with headers', async () => {
  await createTopic('records-form');
  const page = await logIn(ADMIN, '/topics/records-form');
  await button('Produce a record…').click();
  const form = page.getByRole('dialog');
  await form.getByLabel('Key').fill('user:7');
  await form.getByLabel('Value').fill('{"total":\n 12.50}');
  await form.getByLabel('Headers').fill('source');
  await form.getByRole('button', { name: 'Produce', exact: true }).click();
  await form.getByRole('alert').getByText('The header “source” has no value').waitFor();
  await form.getByLabel('Headers').fill("source=web shop\n\nquery: a='b'");
  await checkPage(page, 'produce');
  await runFormCommand(page, 'dmq');
  await runFormCommand(page, 'curl');
  await form.getByRole('button', { name: 'Produce', exact: true }).click();
  await page.getByText('Written to records-form, partition 0, offset 2.').waitFor();
  const headers = [
    { key: 'source', value: 'web shop' },
    { key: 'query', value: "a='b'" },
  ];
  assert.deepEqual(contentsOf('records-form'), Array(3).fill({ key: 'user:7', value: '{"total":\n 12.50}', headers }));

  await page.goto('/topics/records-form?partition=0&offset=2');
  await button('Produce again…').click();
  assert.equal(await form.getByLabel('Headers').inputValue(), "source=web shop\nquery=a='b'");
  await form.getByLabel('Key').fill('7');
  await form.getByLabel('Value').fill('paid');
  await runFormCommand(page, 'dmq');
  assert.deepEqual(contentsOf('records-form')[3], { key: '7', value: 'paid', headers });
});

test('the histogram shows where the matches are, and what is not searched', async () => {
  await createTopic('records-search');
  const start = Date.now() - 3_600_000;
  const lines = Array.from({ length: 10_000 }, (_, n) =>
    JSON.stringify({ value: { n, state: n === 2550 ? 'lost' : 'paid' }, timestamp: start + n * 100 }),
  );
  dmq(['produce', 'records-search', '--json'], { input: lines.join('\n') });
  const page = await logIn(ADMIN, '/topics/records-search');
  const find = async text => {
    await page.getByLabel('Text in the value, or a condition').fill(text);
    await button('Search').click();
  };
  /** Waits until this kind of bar is drawn at exactly these positions. */
  const hasBars = (kind, first, last) =>
    page.waitForFunction(
      ({ kind, first, last }) => {
        const bars = [
          ...(document.querySelector(`.histogram .${kind}`)?.getAttribute('d') ?? '').matchAll(/M(\d+)/g),
        ].map(([, x]) => Math.floor(x / 10));
        return bars[0] === first && bars.at(-1) === last;
      },
      { kind, first, last },
    );

  await find('lost');
  await page.getByText('Searched 10,000 of 10,000 offsets').waitFor();
  await row('"n":2550').waitFor();
  await hasBars('matches', 24, 24);
  await hasBars('searched', 0, 95);
  await checkPage(page, 'search');
  assert.equal(await runPageCommand(page, 'dmq'), '{"n":2550,"state":"lost"}\n');

  // The search ends after its first step, because that has enough matches.
  await find('value.n>=9800');
  await page.getByText('Searched 5,000 of 10,000 offsets').waitFor();
  await hasBars('matches', 94, 95);
  await page.waitForFunction(() => document.querySelector('.histogram .waiting').getAttribute('d').startsWith('M1 '));
  assert.equal((await runPageCommand(page, 'dmq')).trim().split('\n').length, 200);
});

test('a user without permissions learns which one producing needs', async () => {
  const page = await logIn(GUEST);
  await page.keyboard.press('Control+k');
  await page.keyboard.type('Produce a record');
  await page
    .getByRole('option', { name: /Produce a record/ })
    .first()
    .click();
  const form = page.getByRole('dialog', { name: 'Produce a record' });
  await form.getByLabel('Topic').fill('records-form');
  await form.getByLabel('Value').fill('x');
  await form.getByLabel('Headers').fill('source=guest');
  await form.getByRole('button', { name: 'Produce', exact: true }).click();
  await refusal(page, 'guest');
  await checkPage(page, 'produce-refused');
});
