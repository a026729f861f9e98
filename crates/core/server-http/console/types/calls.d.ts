// The calls of the admin API, as `api.js` makes them. A call is named by its path below /api/v1.

import type { paths } from "./openapi.d.ts";

type Method = "get" | "post" | "put" | "delete";
type Below<Path> = Path extends `/api/v1/${infer Call}` ? Call : never;
type Operation<C extends string, M extends Method> = NonNullable<paths[`/api/v1/${C}` & keyof paths][M]>;
type Given<T> = [NonNullable<T>] extends [never] ? unknown : NonNullable<T>;

/** The calls that have this method. */
export type Call<M extends Method> = {
  [Path in keyof paths]: paths[Path][M] extends undefined ? never : Below<Path>;
}[keyof paths];

/** The variables of the path, and the query. */
export type Parameters<C extends string, M extends Method> =
  Operation<C, M> extends { parameters: { path?: infer Path; query?: infer Query } }
    ? Given<Path> & Given<Query>
    : never;

/** They can be left out if none is required. */
export type Arguments<C extends string, M extends Method> =
  {} extends Parameters<C, M> ? [parameters?: Parameters<C, M>] : [parameters: Parameters<C, M>];

export type Body<C extends string, M extends Method> =
  Operation<C, M> extends { requestBody: { content: { "application/json": infer Json } } } ? Json : {};

type JsonOf<Response> = Response extends { content: { "application/json": infer Json } } ? Json : never;

export type Answer<C extends string, M extends Method> =
  Operation<C, M> extends { responses: infer All } ? JsonOf<All[keyof All]> : never;
