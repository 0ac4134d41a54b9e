/**
 * Measures the figures of the web console with a new cluster. `figures.sh` sets these variables:
 * CLUSTER_DIR, an empty directory; DMQ, the program; NODE_PATH, the directory of the packages;
 * TOPICS, the number of topics for the last figure.
 */
const { execFile, spawn } = require('node:child_process');
const { once } = require('node:events');
const fs = require('node:fs');
const http = require('node:http');
const net = require('node:net');
const { text } = require('node:stream/consumers');
const { setTimeout: sleep } = require('node:timers/promises');
const { promisify } = require('node:util');
const { gzipSync } = require('node:zlib');
const { chromium } = require('playwright-core');

const { CLUSTER_DIR, DMQ } = process.env;
const DEADLINE_MS = 60_000;
/** The number of repetitions of short measurements. */
const TIMES = 11;
const KILLS = 3;
const TOPICS = Number(process.env.TOPICS || 500);
const PARTITIONS_PER_TOPIC = 100;
const SIMULATED_TOPICS = 100_000;
/** The console reads the cluster less often after 15 s without an open page. */
const UNUSED_MS = 16_000;
const CPU_PERIOD_MS = 20_000;
/** The maximum time until the brokers are idle after the creation of the topics. */
const SETTLE_SECONDS = 60;

let url = '';
let hasFailed = false;

/** Prints a figure with its limit. */
function report(name, value, limit, unit) {
  const isMet = value <= limit;
  hasFailed ||= !isMet;
  console.log(
    `${name.padEnd(52)}${value.toFixed(value < 10 ? 2 : 0).padStart(7)} ${unit.padEnd(4)}limit ${limit} ${unit}${isMet ? '' : ' EXCEEDED'}`,
  );
}

/** Ends the program. Open connections and timers would keep it running. */
function fail(error) {
  console.error(error);
  process.exit(1);
}

const median = values => [...values].sort((a, b) => a - b)[Math.floor(values.length / 2)];

async function freePort() {
  const server = net.createServer().listen(0, 'localhost');
  await once(server, 'listening');
  const { port } = server.address();
  server.close();
  await once(server, 'close');
  return port;
}

/** Repeats `attempt` until it returns a value. */
async function until(what, attempt, pauseMs) {
  for (const end = Date.now() + DEADLINE_MS; Date.now() < end;) {
    const result = await attempt();
    if (result) return result;
    await sleep(pauseMs);
  }
  throw new Error(`${what} took more than ${DEADLINE_MS / 1000} s`);
}

async function call(path, body) {
  const options = body && {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(body),
  };
  const response = await fetch(url + path, { ...options, signal: AbortSignal.timeout(DEADLINE_MS) });
  if (!response.ok) throw new Error(`${path}: ${await response.text()}`);
  return response.json();
}

const createTopic = (topicName, numPartitions, replicationFactor) =>
  call('/api/v1/metadata/topics', { topicName, numPartitions, replicationFactor });

/** Starts the cluster. Returns its bootstrap servers, and the time until the console responded. */
async function start() {
  const port = await freePort();
  url = `http://localhost:${port}`;
  const env = { ...process.env, DMQ_CONSOLE_PORT: String(port) };
  const script = spawn(`${__dirname}/../bench/our-cluster.sh`, ['start', CLUSTER_DIR], {
    env,
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  script.once('exit', status => {
    if (status !== 0) fail(new Error(`the cluster did not start: exit code ${status}`));
  });
  const bootstrap = text(script.stdout);
  // Before `dmq up` listens, the connection is refused.
  await until('the first response', async () => (await fetch(`${url}/api/v1/overview`).catch(() => null))?.ok, 5);
  const time = Date.now() - Number(fs.readFileSync(`${CLUSTER_DIR}/started`, 'utf8'));
  return { bootstrap: (await bootstrap).trim(), time };
}

/** The number of bytes of a compressed response. */
async function sizeOf(path) {
  const [response] = await once(http.get(url + path, { headers: { 'accept-encoding': 'gzip' } }), 'response');
  if (response.statusCode !== 200) throw new Error(`${path}: status ${response.statusCode}`);
  let size = 0;
  for await (const chunk of response) size += chunk.length;
  return size;
}

async function assetBytes() {
  const page = await (await fetch(url)).text();
  // The script contains all modules.
  const sizes = await Promise.all(page.match(/\/assets\/[^"]+/g).map(sizeOf));
  return sizes.reduce((sum, size) => sum + size, gzipSync(page).length);
}

/** Runs in the page. `drawn` becomes the time at which an element for `selector` is drawn. */
function noteTime(selector) {
  globalThis.drawn = new Promise(resolve => {
    const observer = new MutationObserver(() => {
      if (!document.querySelector(selector)) return;
      observer.disconnect();
      requestAnimationFrame(() => setTimeout(() => resolve(performance.now())));
    });
    observer.observe(document, { childList: true, subtree: true });
  });
}

/** Waits until the processes of the browser have finished their work. */
async function settle(browser) {
  const session = await browser.newBrowserCDPSession();
  const cpu = async () =>
    (await session.send('SystemInfo.getProcessInfo')).processInfo.reduce((sum, it) => sum + it.cpuTime, 0);
  await until(
    'the start of the browser',
    async () => {
      const before = await cpu();
      await sleep(200);
      return (await cpu()) - before < 0.015;
    },
    0,
  );
  await session.detach();
}

/**
 * The median time from a navigation in a new tab with an empty cache until `selector` is drawn, in ms.
 *
 * The browser is idle before. With each window, Chromium loads pages for its own address bar, which
 * would compete for the processors.
 */
async function renderTime(browser, address, selector) {
  const window = await browser.newContext({ viewport: { width: 1440, height: 900 } });
  await window.addInitScript(noteTime, selector);
  // The first tab keeps the window open.
  const control = await window.newCDPSession(await window.newPage());
  const times = [];
  for (let i = 0; i < TIMES; i++) {
    await control.send('Network.clearBrowserCache');
    const page = await window.newPage();
    await settle(browser);
    await page.goto(address, { waitUntil: 'commit' });
    // Playwright's own waiting would run its scripts in the page during the measurement.
    times.push(await Promise.race([page.evaluate('drawn'), sleep(DEADLINE_MS, NaN, { ref: false })]));
    if (Number.isNaN(times.at(-1))) throw new Error(`${address} did not show \`${selector}\``);
    await page.close();
  }
  await window.close();
  return median(times);
}

/** The longest time from the request for a topic until an open page counts it. */
async function updateTime(browser) {
  const page = await browser.newPage();
  await page.goto(url);
  await page.waitForSelector('main table');
  const count = () => document.querySelector('.rail a[href="/topics"] .note').textContent;
  const times = [];
  for (let i = 0; i < TIMES; i++) {
    const before = await page.evaluate(count);
    const started = performance.now();
    await createTopic(`update-${i}`, 1, 3);
    await page.waitForFunction(
      old => document.querySelector('.rail a[href="/topics"] .note').textContent !== old,
      before,
    );
    times.push(performance.now() - started);
  }
  await page.close();
  return Math.max(...times);
}

const members = () => JSON.parse(fs.readFileSync(`${CLUSTER_DIR}/data/cluster.json`, 'utf8')).members;

/** The longest time from the end of the controller until the page of the quorum names its failure. */
async function failoverTime(browser) {
  const page = await browser.newPage();
  await page.goto(`${url}/quorum`);
  const times = [];
  for (let i = 0; i < KILLS; i++) {
    // `dmq up` restarts the node.
    await page.getByText('3 of 3 metadata nodes respond').first().waitFor();
    const { nodeId } = await until(
      'a quorum of three nodes',
      async () => {
        const { nodes } = await call('/api/v1/overview');
        return (
          nodes.every(node => !node.error && node.term === nodes[0].term) && nodes.find(node => node.state === 'LEADER')
        );
      },
      50,
    );
    const started = performance.now();
    process.kill(members().find(member => member.name === `metadata-${nodeId}`).pid, 'SIGKILL');
    const isVisible = id =>
      new RegExp(`took over .*node ${id}\\b|[12] of 3 metadata nodes respond`).test(
        document.querySelector('main .answer').textContent,
      );
    await page.waitForFunction(isVisible, nodeId);
    times.push(performance.now() - started);
  }
  await page.close();
  return Math.max(...times);
}

/** Serves requests on a free port, and returns its URL. */
async function serve(respond) {
  const server = http.createServer(respond).listen(0, '127.0.0.1');
  await once(server, 'listening');
  return `http://127.0.0.1:${server.address().port}`;
}

/**
 * Starts a second console, whose only metadata node is a proxy that adds topics to the metadata. Real
 * ones would need a directory each. Returns the URL of the console.
 */
async function simulateTopics() {
  const [image, status] = await Promise.all([call('/api/v1/metadata/cluster'), call('/api/v1/raft/status')]);
  const example = image.topics.find(topic => topic.topicName === 'update-0');
  const topics = Array.from({ length: SIMULATED_TOPICS }, (_, i) => ({
    ...example,
    topicName: `topic-${String(i).padStart(6, '0')}`,
  }));
  const metadata = Buffer.from(JSON.stringify({ ...image, topics, totalPartitions: topics.length }));
  const proxy = await serve(async ({ url: path, headers }, response) => {
    if (path === '/api/v1/metadata/cluster') {
      return headers['if-none-match']
        ? response.writeHead(304).end()
        : response.writeHead(200, { etag: '"1"' }).end(metadata);
    }
    const alone = { ...status, members: status.members.filter(member => member.nodeId === status.nodeId) };
    response.end(JSON.stringify(path === '/api/v1/raft/status' ? alone : await call(path)));
  });
  const port = await freePort();
  const address = `http://localhost:${port}`;
  const child = spawn(DMQ, ['console', '--metadata', proxy, '--port', String(port)], { stdio: 'ignore' });
  process.once('exit', () => child.kill());
  const total = async () => (await (await fetch(`${address}/api/v1/overview`)).json()).topics.total;
  await until('the first list of topics', async () => (await total().catch(() => 0)) === SIMULATED_TOPICS, 100);
  return { address, stop: () => child.kill() };
}

/** The CPU time that all brokers have used, in ms. */
function brokerCpu() {
  const brokers = members().filter(member => member.name.startsWith('broker-'));
  return brokers.reduce((sum, { pid }) => {
    // The name of the process can contain spaces. It ends with the last parenthesis.
    const fields = fs.readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ').at(-1).split(' ');
    // User and system time, in units of 10 ms.
    return sum + 10 * (Number(fields[11]) + Number(fields[12]));
  }, 0);
}

/** The CPU time of the brokers per elapsed time, while `action` runs. */
async function cpuDuring(action) {
  const [cpu, time] = [brokerCpu(), performance.now()];
  await action();
  return (brokerCpu() - cpu) / (performance.now() - time);
}

/**
 * The CPU time that brokers use for an open page, in percent of the time that they use under load.
 *
 * Under load, the measurements vary by more than one percent. So the cost of the page is measured
 * without load. It is an upper limit, because the console asks a loaded broker less often.
 */
async function brokerCost(browser, bootstrap) {
  await sleep(UNUSED_MS);
  const unused = await cpuDuring(() => sleep(CPU_PERIOD_MS));
  const page = await browser.newPage();
  await page.goto(url);
  await page.waitForSelector('main table');
  const open = await cpuDuring(() => sleep(CPU_PERIOD_MS));
  await page.close();
  const load = ['bench', 'produce', '--bootstrap', bootstrap, '--records', '400000'];
  const loaded = await cpuDuring(() => promisify(execFile)(DMQ, load));
  return (100 * Math.max(0, open - unused)) / loaded;
}

async function createPartitions() {
  for (let i = 0; i < TOPICS; i++) await createTopic(`many-${i}`, PARTITIONS_PER_TOPIC, 1);
  // The brokers create the logs after the response.
  for (let second = 0; second < SETTLE_SECONDS; second++) {
    if ((await cpuDuring(() => sleep(1000))) < 0.2) return;
  }
  console.log(`the brokers still use the CPU ${SETTLE_SECONDS} s after the creation of the topics`);
}

async function main() {
  const { bootstrap, time } = await start();
  report('`dmq up` until the console responds', time, 1000, 'ms');
  report('all assets, compressed', (await assetBytes()) / 1024, 150, 'KiB');
  // Chromium's sandbox does not work as root.
  const args = process.getuid() === 0 ? ['--no-sandbox'] : [];
  const browser = await chromium.launch({ executablePath: '/usr/bin/chromium', args });
  try {
    report('change of the cluster until it is visible', await updateTime(browser), 1000, 'ms');
    const empty = await serve((_, response) =>
      response.writeHead(200, { 'content-type': 'text/html' }).end('<!doctype html><h1>Text</h1>'),
    );
    console.log(
      `${'for comparison: first render of a page with one word'.padEnd(
        52,
      )}${(await renderTime(browser, empty, 'h1')).toFixed(0).padStart(7)} ms`,
    );
    report('first render of the overview', await renderTime(browser, url, 'main table'), 150, 'ms');
    report('killed controller until it is visible', await failoverTime(browser), 1000, 'ms');
    const simulated = await simulateTopics();
    report(
      'topics page with 100,000 simulated topics',
      await renderTime(browser, `${simulated.address}/topics`, 'main tbody tr'),
      200,
      'ms',
    );
    simulated.stop();
    report('CPU time of a loaded broker for an open page', await brokerCost(browser, bootstrap), 1, '%');
    await createPartitions();
    const partitions = (TOPICS * PARTITIONS_PER_TOPIC).toLocaleString('en-US');
    report(
      `topics page with ${partitions} partitions`,
      await renderTime(browser, `${url}/topics`, 'main tbody tr'),
      200,
      'ms',
    );
  } finally {
    await browser.close();
  }
}

main().then(() => process.exit(hasFailed ? 1 : 0), fail);
