/** On workerd, importing a `.wasm` file yields a compiled module. */
declare module '*.wasm' {
  const module: WebAssembly.Module;

  export { module as default };
}
