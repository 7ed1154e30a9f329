/** Client for skep. */

export type { AnswerDelta, AnswerDone, AnswerEvent } from './answers.js';
export { Skep } from './api.js';
export type { CallOptions, ClientOptions } from './client.js';
export * from './errors.js';
export type { UploadOptions } from './files.js';
export type { FirstPage, List, Listing, Page, Pages } from './lists.js';
export type { Bytes } from './streams.js';
export type * from './types.js';
export * from './webhooks.js';
