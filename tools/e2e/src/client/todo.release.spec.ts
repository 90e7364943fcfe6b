import { spawn } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { browserTest } from '../testing/application.ts';
import { ServiceProcess, buildServices } from '../testing/service-process.ts';
import { root } from '../testing/root.ts';
import { box, isSaved, write } from './todo-page.ts';

const read = (file: string) => readFileSync(path.join(root, 'docs', file), 'utf8');

test('the tutorial shows the program that is tested here', () => {
  const shown = [...read('tutorial.md').matchAll(/```(?:js|json|nginx)\n([^]*?)```/g)].map(([, code]) => code);
  expect(shown.pop()).toBe(read('examples/todo/rights.json'));
  expect(shown).toHaveLength(1);
  for (const excerpt of shown.flatMap((code) => code!.split(/^ *\/\/ \.\.\.\n/m)))
    expect(read('examples/todo/main.js')).toContain(excerpt);
});

let folder: string;
let services: ServiceProcess[];
let env: NodeJS.ProcessEnv;

beforeAll(async () => {
  await buildServices();
  folder = mkdtempSync(path.join(os.tmpdir(), 'tidemark-todo-'));
  const settings = { TIDEMARK_DATA: folder, RELAY_ADDR: '127.0.0.1:0', FOLD_ADDR: '127.0.0.1:0' };
  services = (['relay', 'fold-worker'] as const).map((name) => new ServiceProcess(name, settings));
  const addresses = await Promise.all(services.map(async (one) => new URL((await one.listening()).url).host));
  env = { ...process.env, RELAY_ADDR: addresses[0], FOLD_ADDR: addresses[1] };
}, 120_000);
afterAll(async () => {
  await Promise.all(services.map((service) => service.destroy()));
  rmSync(folder, { recursive: true });
});

/** Starts the example as `npm run todo` does, and resolves to its address. */
async function startTodo() {
  const child = spawn(process.execPath, ['tools/launcher/todo.mjs'], { cwd: root, env });
  let printed = '';
  child.stderr.on('data', (text) => (printed += text));
  for await (const text of child.stdout) {
    printed += text;
    // Colours are between the characters of the address.
    const url = /Local: +(\S+)/.exec(printed.replace(/\u001b\[\d+m/g, ''))?.[1];
    if (url !== undefined) return { url, stop: () => child.kill() };
  }
  throw new Error(`npm run todo ended:\n${printed}`);
}

browserTest(
  'the example shows each change on every device and tab, and loses none without a network or after a restart',
  async (browser) => {
    const { url, stop } = await startTodo();
    try {
      const [phone, laptop] = [await browser.newContext(), await browser.newContext()];
      const problems: unknown[] = [];
      const open = async (device: typeof phone, query = '') => {
        const page = await device.newPage();
        page.on('pageerror', (problem) => problems.push(problem));
        await page.goto(url + query);
        return page;
      };
      const [tab, otherTab, remote] = [await open(phone), await open(phone), await open(laptop)];
      await write(tab, 'Yeast');
      for (const page of [otherTab, remote]) await page.waitForSelector(box('Yeast'));
      await remote.click(box('Yeast'));
      await tab.waitForSelector(`${box('Yeast')}:checked`);

      await phone.setOffline(true);
      await write(tab, 'Butter');
      await otherTab.waitForSelector(box('Butter'));
      await write(otherTab, 'Salt');
      await otherTab.waitForSelector('text=Waiting for the network: 2');
      await write(remote, 'Flour');
      await isSaved(remote);
      await Promise.all([tab.close(), otherTab.close()]);
      await phone.setOffline(false);

      const restarted = await open(phone);
      for (const page of [restarted, remote])
        for (const title of ['Yeast', 'Butter', 'Salt', 'Flour']) await page.waitForSelector(box(title));
      await isSaved(restarted);
      await remote.click(box('Delete Yeast'));
      await restarted.waitForSelector(box('Yeast'), { state: 'detached' });

      // The tab that stays open pushes what a closed one wrote.
      const brief = await open(phone);
      await phone.setOffline(true);
      await write(brief, 'Sugar');
      await restarted.waitForSelector(box('Sugar'));
      await brief.close();
      await phone.setOffline(false);
      await remote.waitForSelector(box('Sugar'));
      await isSaved(restarted);

      const otherUser = await open(phone, '?user=bob');
      await write(otherUser, 'Beer');
      await isSaved(otherUser);
      expect(await otherUser.evaluate(`document.querySelectorAll('li').length`)).toBe(1);
      expect(problems).toEqual([]);
    } finally {
      stop();
    }
  },
  300_000,
);
