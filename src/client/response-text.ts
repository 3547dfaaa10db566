/** Reads the body of an HTTP response, and reports its progress. */

export async function responseText(response: Response, progressed: () => void): Promise<string> {
  // React Native's `fetch` has no streams.
  const reader = response.body?.getReader?.();
  if (!reader) return response.text();
  const decoder = new TextDecoder();
  for (let text = ''; ; progressed()) {
    const { done, value } = await reader.read();
    if (done) return text + decoder.decode();
    text += decoder.decode(value, { stream: true });
  }
}
