import {
  computed,
  createApp,
  createSSRApp,
  defineComponent,
  h,
  reactive,
  type ShallowRef,
  shallowRef,
} from 'vue';
import { renderToString } from 'vue/server-renderer';
import {
  provideQuorlite,
  type QuorliteSource,
  quorlitePlugin,
  useLiveQuery,
  useQuorlite,
  useSyncStatus,
} from '../../../../src/exports/vue.ts';
import { type BrowserApp, type Props, type ServerApp, textOf } from './contract.ts';

function components(props: ShallowRef<Props>) {
  const Rows = defineComponent(() => {
    const query = computed(() => props.value.query() as string);
    const state = reactive(useLiveQuery<unknown>(query, () => props.value.options?.() ?? {}));
    const { client } = useQuorlite();
    return () => {
      props.value.onRender?.(state);
      return h('p', { id: 'rows' }, textOf({ ...state, isOpen: client.value !== null }));
    };
  });
  const Status = defineComponent(() => {
    const status = reactive(useSyncStatus());
    return () => h('p', { id: 'status' }, textOf(status));
  });
  return () => [!props.value.hidden && h(Rows), props.value.showsStatus && h(Status)];
}

function application(usesPlugin: boolean): BrowserApp & ServerApp {
  function create(source: QuorliteSource, props: ShallowRef<Props>, isSsr: boolean) {
    const root = defineComponent(() => {
      if (!usesPlugin) provideQuorlite(source);
      return components(props);
    });
    const app = (isSsr ? createSSRApp : createApp)(root);
    return usesPlugin ? app.use(quorlitePlugin, source) : app;
  }
  return {
    render: (source, props) => renderToString(create(source, shallowRef(props), true)),
    mount(target, source, first, hydrates) {
      const props = shallowRef(first);
      const app = create(source, props, hydrates);
      app.mount(target);
      return { setProps: (next) => (props.value = next), unmount: () => app.unmount() };
    },
  };
}

export const withPlugin = application(true);
export const withProvide = application(false);
