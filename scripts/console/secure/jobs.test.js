/** Queues, new jobs and schedules. */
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
  settle,
  useSecureCluster,
  visit,
} = require('./support.js');

useSecureCluster();

/** Fills the open form. The keys are labels. */
async function fill(page, values) {
  for (const [label, value] of Object.entries(values)) {
    const field = page
      .locator('dialog[open] label')
      .filter({ has: page.getByText(label, { exact: true }) })
      .locator('input, textarea, select');
    if ((await field.evaluate(element => element.tagName)) === 'SELECT') await field.selectOption(value);
    else await field.fill(value);
  }
}

test('an administrator creates a queue and adds jobs', async () => {
  const page = await logIn(ADMIN, '/jobs');
  await button('Create a queue…').click();
  await fill(page, { Name: 'jobs-mail', Attempts: '3' });
  await button('Create').click();
  await headline('jobs-mail has no waiting jobs.');
  assert.equal((await call('/api/v1/queues/jobs-mail')).maxAttempts, 3);

  await button('Add a job…').click();
  const body = '{"to": "ann\'s", "price": 12.50}';
  await fill(page, { Body: body, Priority: '7', Delay: 'soon', ID: 'form' });
  await button('Add').click();
  await page.getByText('The delay “soon” is not a time.').waitFor();
  await checkPage(page, 'new job');
  for (const program of ['dmq', 'curl']) {
    await fill(page, { Delay: '2h', ID: program });
    await runFormCommand(page, program);
  }
  await fill(page, { ID: 'form' });
  await button('Add').click();
  await page.getByText('Added the job form. It runs at').waitFor();
  await row('form').waitFor();
  for (const id of ['dmq', 'curl', 'form']) {
    const job = await call(`/api/v1/queues/jobs-mail/jobs/${id}`);
    assert.deepEqual(
      [job.state, job.priority, job.bodyBytes, Math.round((job.runAt - job.enqueuedAt) / 3_600_000)],
      ['scheduled', 7, body.length, 2],
      id,
    );
  }

  await visit('/jobs');
  await button('Create a queue…').click();
  await fill(page, { Name: 'jobs-mail' });
  await button('Create').click();
  await page.getByText('The queue jobs-mail already exists.').waitFor();
  await fill(page, { Name: 'jobs-other' });
  for (const program of ['dmq', 'curl']) await runFormCommand(page, program);
});

test('an administrator creates, lists and deletes schedules', async () => {
  await call('/api/v1/queues/jobs-reports', {}, 'PUT');
  const page = await logIn(ADMIN, '/jobs/jobs-reports?tab=schedules');
  await page.getByText('There are no schedules.').waitFor();
  await button('Create a schedule…').click();
  await fill(page, {
    Name: 'daily',
    'Cron expression': '0 9 * * MON-FRI',
    'Time zone': 'Europe/Berlin',
    Body: 'report',
    Priority: '2',
  });
  for (const program of ['dmq', 'curl']) await runFormCommand(page, program);
  await button('Create').click();
  await row('0 9 * * MON-FRI Europe/Berlin').waitFor();
  await button('Create a schedule…').click();
  await fill(page, { Name: 'daily', Runs: 'At an interval', Interval: '90m', Body: '-x' });
  await page.getByText('This replaces the schedule daily.').waitFor();
  await fill(page, { Name: 'often' });
  await runFormCommand(page, 'dmq');
  await button('Create').click();
  await row('every 90m').waitFor();
  await checkPage(page, 'schedules');

  await row('daily').getByRole('button').click();
  await button('Delete').click();
  await row('daily').waitFor({ state: 'detached' });
  assert.deepEqual(
    (await call('/api/v1/queues/jobs-reports/schedules')).map(it => it.name),
    ['often'],
  );
});

test('users see the permission that they lack', async () => {
  await call('/api/v1/queues/jobs-private', {}, 'PUT');
  await addUser('jobs-viewer');
  dmq(['acl', 'add', 'jobs-viewer', 'describe', '--topic', 'jobs-private']);
  await settle();
  const guest = await logIn(GUEST, '/jobs');
  await button('Create a queue…').click();
  await fill(guest, { Name: 'jobs-refused' });
  await button('Create').click();
  await refusal(guest, 'guest');
  await button('Cancel').click();
  await visit('/jobs/jobs-private');
  await refusal(guest, 'guest');

  const viewer = await logIn('jobs-viewer', '/jobs/jobs-private?tab=schedules');
  await refusal(viewer, 'Read');
  await checkPage(viewer, 'refused schedules');
  for (const [open, values, submit] of [
    ['Add a job…', {}, 'Add'],
    ['Create a schedule…', { Name: 'x', 'Cron expression': '@daily' }, 'Create'],
  ]) {
    await button(open).click();
    await fill(viewer, { ...values, Body: 'x' });
    await button(submit).click();
    await viewer.locator('dialog[open] .refusal', { hasText: 'Write' }).waitFor();
    await button('Cancel').click();
  }
});
