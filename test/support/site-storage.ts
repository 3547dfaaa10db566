/** Copies the private files and the IndexedDB databases of a site out of a web page, and into one. */
import type { BrowserPage } from './chromium.ts';

const HELPERS = `
  const resultOf = (request) => new Promise((resolve, reject) => {
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error);
  });
  const pack = (bytes) => btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''));
  const unpack = (text) => Uint8Array.from(atob(text), (char) => char.charCodeAt(0));
  const root = await navigator.storage.getDirectory();`;

const READ = `
  async function filesOf(directory) {
    const files = {};
    for await (const [name, handle] of directory)
      files[name] = handle.kind === 'file'
        ? new Uint8Array(await (await handle.getFile()).arrayBuffer())
        : await filesOf(handle);
    return files;
  }
  const databases = [];
  for (const { name, version } of await indexedDB.databases()) {
    const db = await resultOf(indexedDB.open(name));
    const stores = [];
    for (const name of db.objectStoreNames) {
      const store = db.transaction(name).objectStore(name);
      const [keys, values] = await Promise.all([store.getAllKeys(), store.getAll()].map(resultOf));
      stores.push({ name, keys, values });
    }
    db.close();
    databases.push({ name, version, stores });
  }
  return JSON.stringify({ files: await filesOf(root), databases }, (_, value) => {
    if (value instanceof Uint8Array) return { $bytes: pack(value) };
    if (value instanceof ArrayBuffer) return { $buffer: pack(new Uint8Array(value)) };
    const isJson = typeof value !== 'object' || value === null || [Object, Array].includes(value.constructor);
    if (!isJson) throw new Error('cannot copy a ' + value.constructor.name);
    return value;
  });`;

const WRITE = `
  const { files, databases } = JSON.parse(json, (_, value) => {
    if (value?.$bytes !== undefined) return unpack(value.$bytes);
    return value?.$buffer === undefined ? value : unpack(value.$buffer).buffer;
  });
  async function writeFiles(directory, files) {
    for (const [name, content] of Object.entries(files)) {
      if (content instanceof Uint8Array) {
        const file = await directory.getFileHandle(name, { create: true });
        await new Blob([content]).stream().pipeTo(await file.createWritable());
      } else {
        await writeFiles(await directory.getDirectoryHandle(name, { create: true }), content);
      }
    }
  }
  await writeFiles(root, files);
  for (const { name, version, stores } of databases) {
    const request = indexedDB.open(name, version);
    request.onupgradeneeded = () => {
      for (const { name, keys, values } of stores) {
        const store = request.result.createObjectStore(name);
        for (const [at, key] of keys.entries()) store.put(values[at], key);
      }
    };
    (await resultOf(request)).close();
  }`;

/** Returns everything as JSON. No node may have the storage open. */
export function readSiteStorage(page: BrowserPage): Promise<string> {
  return page.evaluate<string>(`(async () => { ${HELPERS} ${READ} })()`);
}

/** `json` is a result of `readSiteStorage`. */
export async function writeSiteStorage(page: BrowserPage, json: string): Promise<void> {
  await page.evaluate(`(async (json) => { ${HELPERS} ${WRITE} })(${JSON.stringify(json)})`);
}
