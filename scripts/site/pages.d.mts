interface Item {
  text: string;
  link?: string;
}

export const PAGES: Map<string, string>;
export function sidebar(): (Item & { items: Item[] })[];
