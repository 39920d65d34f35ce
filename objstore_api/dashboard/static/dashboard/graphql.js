// The GraphQL explorer: runs the form's query, and shows the schema as linked types.
const form = document.getElementById("explorer");
const outcome = document.getElementById("outcome");
const result = document.getElementById("result");

const SCHEMA = `{ __schema { types {
  name description enumValues { name }
  fields { name description type { ...T } args { name defaultValue type { ...T } } } } } }
fragment T on __Type { kind name ofType { kind name ofType { kind name ofType { name } } } }`;

async function send(query, variables) {
  const headers = {
    "Content-Type": "application/json",
    "X-CSRFToken": form.elements.csrfmiddlewaretoken.value,
  };
  if (form.dataset.tenant) headers["X-Objstore-Tenant"] = form.dataset.tenant;
  const body = JSON.stringify({ query, variables });
  return (await fetch(form.action, { method: "POST", headers, body })).json();
}

function element(tag, ...children) {
  const made = document.createElement(tag);
  made.append(...children);
  return made;
}

function typeReference({ kind, name, ofType }) {
  if (kind === "NON_NULL") return [...typeReference(ofType), "!"];
  if (kind === "LIST") return ["[", ...typeReference(ofType), "]"];
  const link = element("a", name);
  link.href = `#type-${name}`;
  link.onclick = () => (document.getElementById(`type-${name}`).open = true);
  return [link];
}

function fieldItem({ name, description, type, args }) {
  const parameters = args.flatMap((arg, index) => [
    `${index ? ", " : ""}${arg.name}: `,
    ...typeReference(arg.type),
    arg.defaultValue && arg.defaultValue !== "null" ? ` = ${arg.defaultValue}` : "",
  ]);
  const list = args.length ? ["(", ...parameters, ")"] : [];
  const signature = element("code", element("b", name), ...list, ": ", ...typeReference(type));
  return element("li", signature, element("small", description ?? ""));
}

function typeSection({ name, description, fields, enumValues }) {
  const values = (enumValues ?? []).map((value) => element("li", element("code", value.name)));
  const items = element("ul", ...(fields ?? []).map(fieldItem), ...values);
  const section = element("details", element("summary", name), element("small", description ?? ""), items);
  section.id = `type-${name}`;
  section.open = name === "Query";
  return section;
}

async function showSchema() {
  const { data, errors } = await send(SCHEMA);
  if (!data) throw new Error(errors[0].message);
  const place = ({ name }) => ({ Query: "0", Mutation: "1" })[name] ?? name;
  const types = data.__schema.types.filter(({ name }) => !name.startsWith("__"));
  types.sort((one, other) => place(one).localeCompare(place(other)));
  return types.map(typeSection);
}

async function run() {
  let variables;
  try {
    variables = JSON.parse(form.elements.variables.value.trim() || "{}");
  } catch (error) {
    return `The variables are not valid JSON: ${error.message}`;
  }
  const response = await send(form.elements.query.value, variables);
  result.textContent = JSON.stringify(response, null, 2);
  if (response.errors) return response.errors[0].message;
  return `The cost was ${response.extensions.cost} of at most ${response.extensions.maxCost}.`;
}

form.addEventListener("submit", async (event) => {
  event.preventDefault();
  result.textContent = "";
  outcome.textContent = "Running…";
  outcome.textContent = await run().catch(() => "The console did not answer.");
});
form.addEventListener("keydown", (event) => {
  if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) form.requestSubmit();
});

const sections = await showSchema().catch((error) => [`The schema could not be loaded: ${error.message}`]);
document.getElementById("schema").replaceChildren(...sections);
