// Calls that a node answers page by page, or performs step by step.

/** `call` gets the token of the previous response. */
export async function* pages<T extends { nextPageToken: Buffer }>(call: (pageToken: Buffer) => Promise<T>): AsyncGenerator<T> {
  let pageToken: Buffer = Buffer.alloc(0);
  do {
    const page = await call(pageToken);
    yield page;
    pageToken = page.nextPageToken;
  } while (pageToken.length > 0);
}
