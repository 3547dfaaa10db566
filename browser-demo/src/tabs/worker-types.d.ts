/** OPFS synchronous access, which workers have and TypeScript's DOM library omits. */
interface FileSystemSyncAccessHandle {
  close(): void;
  flush(): void;
  getSize(): number;
  read(buffer: ArrayBufferView, options?: { readonly at?: number }): number;
  truncate(size: number): void;
  write(buffer: ArrayBufferView, options?: { readonly at?: number }): number;
}
interface FileSystemFileHandle {
  createSyncAccessHandle(): Promise<FileSystemSyncAccessHandle>;
}
