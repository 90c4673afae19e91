import{$,A,LocationProvider,O,P,Q,Route,Router,T,U,d,f,j,k,useLocation,useRoute,w,x,y}from"./libraries.js";
// src/lib/base-path.ts
var PREFIX=typeof document>`u`?``:new URL(`.`,document.baseURI).pathname.replace(/\/$/,``);
function href(e){
return PREFIX+e}
function pathOf(e){
return e.slice(PREFIX.length)||`/`}
function pathWith(e,t){
let n=e,
r=new URLSearchParams;
for(let[e,i]of Object.entries(t))n.includes(`{${e}}`)?n=n.replace(`{${e}}`,segment(String(i))):i!=null&&i!==``&&i!==!1&&r.set(e,String(i));
return r.size?`${n}?${r}`:n}
function segment(e){
return encodeURIComponent(e===`.`||e===`..`?`${e} `:e)}
// src/lib/json.ts
var JsonText=class{
text;
constructor(e){
this.text=e}
toString(){
return this.text}},
MARK=`kept ${Math.random()}:`,
MARKED=RegExp(`"${MARK}(\\d+)"`,`g`),
STRING_OR_NUMBER=/"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;
function parse(e){
let t=e.replace(STRING_OR_NUMBER,e=>e.startsWith(`"`)||String(Number(e))===e?e:`"${MARK}${e}"`);
return t===e?JSON.parse(e):JSON.parse(t,(e,t)=>typeof t==`string`&&t.startsWith(MARK)?new JsonText(t.slice(MARK.length)):t)}
function stringify(e,t){
let n=[];
return JSON.stringify(e,(e,t)=>t instanceof JsonText?`${MARK}${n.push(t.text)-1}`:t,t).replace(MARKED,(e,t)=>n[t]??``)}
function typedJson(e){
let t=e.trim();
return JSON.parse(t),new JsonText(t)}
// src/lib/silence.ts
var SilenceTimeout=class{
ms;
controller=new AbortController;
timer;
constructor(e){
this.ms=e,this.restart()}
get signal(){
return this.controller.signal}
textOf(e){
let t=new TransformStream({transform:(e,t)=>{
this.restart(),t.enqueue(e)}});
return new Response(e.body?.pipeThrough(t)).text()}
stop(){
clearTimeout(this.timer)}
restart(){
this.stop(),this.timer=setTimeout(()=>this.controller.abort(),this.ms)}},
currentNode=y(``),
answeredBy=y(null),
others=[];
function setNodes(e){
others=otherNodes(location.host,e).map(e=>`${location.protocol}//${e}`)}
function otherNodes(e,t){
let n=e.replace(`localhost:`,`127.0.0.1:`);
return t.includes(n)?t.filter(e=>e!==n):[]}
function apiUrl(e){
return`${e||href(``)}/api/v1`}
function leaveNode(e){
currentNode.value===e&&(currentNode.value=nextNode(e,[``,...others]))}
function nextNode(e,t){
return t[(t.indexOf(e)+1)%t.length]??``}
// src/api/session.ts
var sessionState=y({required:!1,session:null,decoder:null}),
needsSignIn=O(()=>sessionState.value.required&&!sessionState.value.session);
function permits(e){
let{session:t}=sessionState.value;
return!t||t.role===`admin`||t.role===e}
var ENDING_CODES=[`HF4001`,`HF4003`,`HF4004`,`HF4005`];
function currentToken(){
return sessionState.peek().session?.token}
function authorization(e){
return e?{authorization:`Bearer ${e}`}:{}}
function endIfRefused(e,t,n){
e&&ENDING_CODES.includes(e)&&t===currentToken()&&(sessionState.value={...sessionState.peek(),required:!0,session:null,ended:t&&n})}
// src/api/client.ts
var SILENCE_MAX_MS=5e3,
RETRY_FOR_MS=15e3,
RETRY_PAUSE_MS=250,
hasNoLeader=y(!1),
ApiError=class extends Error{
code;
isRetryable;
constructor(e,t,n){
super(t),this.code=e,this.isRetryable=n}},
NoNodeError=class extends Error{
constructor(){
super(`No node can be reached. This page reconnects automatically.`)}};
function isTemporary(e){
return!(e instanceof ApiError)||e.isRetryable}
async function read(e,t,n){
try{
let r=await send$2(`get`,pathWith(e,t),{},n);
return hasNoLeader.value=!1,r}catch(r){
if(!(r instanceof ApiError&&r.code===`HF1001`))throw r;
let i=await send$2(`get`,pathWith(e,{...t,stale:!0}),{},n);
return hasNoLeader.value=!0,i}}
async function change(e,t,n,r,i=!0){
let a={headers:{"content-type":`application/json`,"idempotency-key":newKey()},body:stringify(r??{})},
o=Date.now()+RETRY_FOR_MS,
s=currentNode.value;
for(;;)try{
return await send$2(e,pathWith(t,n),a)}catch(e){
if(e.code===`HF1004`&&leaveNode(s),!(e instanceof ApiError?e.isRetryable:i&&e instanceof NoNodeError)||Date.now()>o)throw e;
await new Promise(e=>setTimeout(e,RETRY_PAUSE_MS))}}
var lastAnswerAt=0;
async function send$2(e,t,n,r){
let i=currentNode.value,
a=currentToken(),
o=Date.now(),
s=new SilenceTimeout(SILENCE_MAX_MS),
c,
l;
try{
c=await fetch(apiUrl(i)+t,{...n,method:e.toUpperCase(),headers:{...n.headers,...authorization(a)},signal:r?AbortSignal.any([r,s.signal]):s.signal}),l=parse(await s.textOf(c))}catch(e){
throw r?.aborted?e:((!s.signal.aborted||lastAnswerAt<o)&&leaveNode(i),new NoNodeError)}finally{
s.stop()}
if(lastAnswerAt=Date.now(),answeredBy.value=c.headers.get(`x-holdfast-node`)??answeredBy.value,c.ok)return l;
let{code:u,detail:d,retryable:f}=l;
throw endIfRefused(u,a,d),new ApiError(u??`HTTP ${c.status}`,d??c.statusText,!!f)}
function newKey(){
let e=crypto.getRandomValues(new Uint8Array(16));
return`console-${Array.from(e,e=>e.toString(16).padStart(2,`0`)).join(``)}`}
// src/lib/event-parser.ts
var EventParser=class{
rest=``;
id=``;
receive(e){
let t=(this.rest+e).split(`

`);
return this.rest=t.pop()??``,t.map(e=>this.parse(e)).filter(({data:e})=>e)}
parse(e){
let t={type:`message`,data:``};
for(let n of e.split(`
`)){
let[,e,r=``]=/^(\w+): ?(.*)$/s.exec(n)??[];
e===`id`?this.id=r:e===`event`?t.type=r:e===`data`&&(t.data+=t.data?`\n${r}`:r)}
return{...t,id:this.id}}},
connection=y(`connecting`),
reconnectedTo=y(null),
watchedRun=y(null),
TYPES_FOR_ALL_RUNS=`run.status,wait.opened,wait.closed,limit.closed,worker.attached,worker.ended,leader.changed`,
RECONNECT_AFTER_MS=400,
HIDDEN_MS=2e4,
listeners=new Set,
lastId$1=``,
needsPast=!1,
stream,
reconnect;
function onEvent(e){
return listeners.add(e),()=>listeners.delete(e)}
function startEvents(){
x(()=>{
needsPast=watchedRun.value!==null}),x(()=>{
let[e,t,n]=[currentNode.value,watchedRun.value,needsSignIn.value];
f(()=>{
stream&&stream.node!==e&&(connection.value=`lost`),n?close():open(e,t)})});
let e;
document.addEventListener(`visibilitychange`,()=>{
clearTimeout(e),document.hidden?e=setTimeout(close,HIDDEN_MS):!stream&&!needsSignIn.value&&open(currentNode.value,watchedRun.value)})}
function close(){
clearTimeout(reconnect),stream?.stop.abort(),stream=void 0}
async function open(e,t){
close();
let n=new URLSearchParams(t?{run:t}:{types:TYPES_FOR_ALL_RUNS});
(needsPast||lastId$1)&&n.set(`from`,needsPast?`oldest`:lastId$1);
let r={node:e,stop:new AbortController};
stream=r;
try{
await receiveAll(`${apiUrl(e)}/events?${n}`,r.stop.signal)}catch{}
stream===r&&(close(),connection.value=`lost`,reconnect=setTimeout(()=>{
leaveNode(e),currentNode.value===e&&open(e,t)},RECONNECT_AFTER_MS))}
async function receiveAll(e,t){
let n=currentToken(),
r=await fetch(e,{headers:authorization(n),signal:t});
if(!r.ok){
let{code:e,detail:t}=await r.json();
endIfRefused(e,n,t)}
let i=r.ok&&r.body?.getReader();
if(!i)return;
let[a,o]=[new TextDecoder,new EventParser];
for(;;){
let{done:e,value:n}=await i.read();
if(e||t.aborted)return;
o.receive(a.decode(n,{stream:!0})).forEach(receive)}}
function receive({type:e,id:t,data:n}){
t&&(lastId$1=t);
let r={...JSON.parse(n),type:e,id:t};
e===`stream.opened`&&(connection.value===`lost`&&(reconnectedTo.value=r.node??null),connection.value=`live`,needsPast=!1);
for(let e of listeners)e(r)}
// src/api/discovery.ts
function startDiscovery(){
onEvent(async({type:e})=>{
if(e===`stream.opened`||e===`cluster.leader`)try{
let{nodes:e}=await read(`/cluster/nodes`,{});
setNodes(e.map(e=>e.api))}catch{}})}
// src/api/cached-read.ts
var MIN_INTERVAL_MS=700,
GATHER_MS$2=60,
CACHED_MAX=60,
CachedRead=class{
load;
state=y({});
users=new Set;
timer;
startedAt=0;
isReading=!1;
isStale=!1;
stopListening=()=>{};
constructor(e){
this.load=e}
get isUsed(){
return this.users.size>0}
use(e){
let t=!this.isUsed;
return this.users.add(e),t&&(this.stopListening=onEvent(e=>this.receive(e)),this.refresh()),()=>{
this.users.delete(e),this.isUsed||(this.stopListening(),clearTimeout(this.timer))}}
refresh(){
if(this.isStale=!0,this.isReading)return;
clearTimeout(this.timer);
let e=this.startedAt?GATHER_MS$2:0,
t=Math.max(e,this.startedAt+MIN_INTERVAL_MS-Date.now());
this.timer=setTimeout(()=>this.run(),t)}
receive(e){
(e.type===`reset`||[...this.users].some(t=>t.on?.(e)))&&this.refresh()}
async run(){
[this.isReading,this.isStale,this.startedAt]=[!0,!1,Date.now()];
try{
this.state.value={data:await this.load()},hasNoLeader.value&&(this.isStale=!0)}catch(e){
let t=e;
this.state.value={...this.state.value,error:t},isTemporary(t)&&(this.isStale=!0)}
if(this.isReading=!1,!this.isUsed)return;
let e=Math.min(...[...this.users].map(e=>e.everyMs??Infinity));
this.isStale?this.refresh():Number.isFinite(e)&&(this.timer=setTimeout(()=>this.refresh(),e))}},
cache=new Map;
function cachedRead(e,t){
let n=pathWith(e,t),
r=cache.get(n)??new CachedRead(()=>read(e,t));
cache.delete(n),cache.set(n,r);
let i=[...cache].find(([,e])=>!e.isUsed&&e!==r);
return cache.size>CACHED_MAX&&i&&cache.delete(i[0]),r}
function refreshReads(){
for(let e of cache.values())e.isUsed&&e.refresh()}
function forgetReads(){
cache.clear()}
// src/api/sign-in.ts
var PATH=`/session`;
async function restoreSession(){
try{
sessionState.value=await send$2(`get`,PATH,{})}catch{}}
async function signIn(e){
let t=await send$2(`post`,PATH,{headers:{"content-type":`application/json`},body:JSON.stringify({key:e})});
forgetReads(),sessionState.value=t}
async function signOut(){
currentNode.value=``;
let e=await send$2(`delete`,PATH,{});
forgetReads(),sessionState.value=e}
// src/components/button.tsx
function Button(e){
return k(`button`,{type:`button`,...e})}
// src/components/notice.tsx
var SHOWN_FOR_MS$1=9e3,
notices=y([]),
lastId=0;
function show(e,t,n){
let r=++lastId;
notices.value=[...notices.value,
{id:r,text:e,isError:t,followUp:n}].slice(-4),t||setTimeout(()=>dismiss(r),SHOWN_FOR_MS$1)}
function dismiss(e){
notices.value=notices.value.filter(t=>t.id!==e)}
async function perform(e,t,n,r){
try{
return show(n(await t()),!1,r),!0}catch(t){
return show(`Could not ${e}: ${t.message}`,!0),!1}}
function Notices(){
return k(`div`,{class:`notices`,role:`status`},notices.value.map(({id:e,text:t,isError:n,followUp:r})=>k(`p`,{key:e,class:n?`notice failed`:`notice`},
k(`span`,null,t),r&&k(Button,{class:`quiet`,onClick:()=>{
dismiss(e),r.run()}},r.label),
k(Button,{class:`quiet`,"aria-label":`Dismiss`,onClick:()=>dismiss(e)},`×`))))}
// src/components/account.tsx
function Account(){
let{session:e}=sessionState.value;
return e?k(Button,{class:`quiet`,title:`Signed in with the key ${e.key}, which has the role ${e.role}`,onClick:()=>perform(`sign out`,signOut,()=>`Signed out.`)},`Sign out `,e.key):null}
// src/api/refresh.ts
var isRunChange=e=>e.type===`run.status`,
isWaitChange=e=>e.type.startsWith(`wait.`),
isWorkerChange=e=>e.type.startsWith(`worker.`),
isLimitChange=e=>e.type===`limit.closed`,
isLeaderChange=e=>e.type===`cluster.leader`||e.type===`leader.changed`,
isAbout=e=>t=>t.run_id===e,
RUN_DETAILS={on:isRunChange,everyMs:1e4},
SCHEDULES={on:isRunChange,everyMs:5e3};
// src/api/use-read.ts
function useRead(e,t,n={}){
let r=e&&pathWith(e,t),
i=w(()=>e&&cachedRead(e,t),[r]);
A(()=>i?.use(n),[i]);
let a=i?.state.value;
return{data:a?.data,error:a?.error,refresh:()=>i?.refresh()}}
// src/lib/status.ts
var OPEN={quarantined:[`alert`,`attention`],paused:[`pause`,`attention`],undoing:[`rewind`,`active`],running:[`play`,`active`],ready:[`play-outline`,`active`],waiting:[`hourglass`,`neutral`],scheduled:[`hourglass`,`neutral`]},
ENDED={completed:[`check`,`success`],failed:[`cross`,`error`],cancelled:[`cross`,`neutral`],terminated:[`cross`,`error`],timed_out:[`cross`,`error`]},
OPEN_STATUSES=Object.keys(OPEN),
ENDED_STATUSES=Object.keys(ENDED),
STUCK_STATUSES=[`quarantined`,`paused`];
function isEnded(e){
return e!==void 0&&Object.hasOwn(ENDED,e)}
function isStatus(e){
return e!==void 0&&(isEnded(e)||Object.hasOwn(OPEN,e))}
function statusStyle(e){
let[t,n]={...OPEN,...ENDED}[e];
return{label:e.replace(`_`,` `),icon:t,tone:n}}
// src/lib/text.ts
function toNumber(e){
return Number(e??0)}
function sum(e){
return e.reduce((e,t)=>e+t,0)}
function formatNumber(e){
return toNumber(e).toLocaleString(`en`)}
function plural(e,t,n=`${t}s`){
return`${formatNumber(e)} ${toNumber(e)===1?t:n}`}
function capitalize(e){
return e.charAt(0).toUpperCase()+e.slice(1)}
function listOf(e){
return e.length<2?e.join(``):`${e.slice(0,-1).join(`, `)} and ${e.at(-1)}`}
function joined(e){
return e.filter(Boolean).join(` · `)}
// src/components/badge.tsx
var PATHS={check:`M3 8.5 6.5 12 13 4.5`,play:`M5 3.5v9l7.5-4.5z`,"play-outline":`M5 3.5v9l7.5-4.5z`,hourglass:`M4 2.5h8M4 13.5h8M5 2.5c0 4 6 7 6 11M11 2.5c0 4-6 7-6 11`,pause:`M5.5 3.5v9M10.5 3.5v9`,alert:`M8 2.5v7M8 12.9v.1`,cross:`M4 4l8 8M12 4l-8 8`,rewind:`M11 3.5v9L3.5 8z`};
function Icon({name:e}){
return k(`svg`,{class:`icon icon-${e}`,viewBox:`0 0 16 16`,"aria-hidden":`true`},
k(`path`,{d:PATHS[e]}))}
function Badge({icon:e=`check`,tone:t=`success`,label:n}){
return k(`span`,{class:`badge tone-${t}`},
k(Icon,{name:e}),n)}
function StatusBadge({status:e}){
return k(Badge,statusStyle(e))}
// src/lib/filters.ts
function filtersFrom(e){
let{status:t,workflow:n,version:r,attribute:i,find:a}=e;
return{status:t===`stuck`||isStatus(t)?t:void 0,workflow:n,version:n&&Number(r)>0?Number(r):void 0,attribute:i,find:a}}
function runsHref(e){
return href(pathWith(`/runs`,e))}
function describeFilters({status:e,workflow:t,version:n,attribute:r,find:i}){
return joined([e&&`status ${e}`,t&&`workflow ${t}`,n!==void 0&&`version ${n}`,r,i&&`ID with ${i}`])||`none, so these are all open runs`}
function runHref(e){
return href(pathWith(`/runs/{id}`,{id:e}))}
function hasIdLike(e,t){
return!t||e.id.toLowerCase().includes(t.toLowerCase())}
function attributeFilter(e,t){
return`${e}=${typeof t==`string`&&isJson(t)?JSON.stringify(t):t}`}
function isJson(e){
try{
return JSON.parse(e),!0}catch{
return!1}}
function parseSearch(e){
let t=e.trim();
return/^[^=]+=./.test(t)?{attribute:t,find:void 0}:{attribute:void 0,find:t}}
// src/lib/versions.ts
function versionOf({workflow:e,version:t}){
return t?`${e}@v${t}`:e}
function newRunsOf({current:e,ramp:t,version:n}){
return n===e?t?`Default, ${100-t.percent}%`:`Default`:t?.version===n?`${t.percent}%`:``}
// src/components/loaded.tsx
function Loaded({reading:{data:e,error:t,refresh:n},what:r,children:i}){
return k($,null,t&&k(`div`,{class:`error`},
k(`p`,null,
k(`strong`,null,`Could not load `,r,`.`),` `,t.message),
k(Button,{onClick:n},`Retry`)),e===void 0?!t&&k(Loading,{what:r}):i(e))}
function Loading({what:e}){
return k(`p`,{class:`loading`},`Loading `,e,`…`)}
function Empty({children:e}){
return k(`p`,{class:`empty`},e)}
// src/components/section.tsx
function Section({title:e,aside:t,children:n}){
return k(`section`,{class:`sheet`},
k(`div`,{class:`section-head`},
k(`h2`,null,e),t),n)}
// src/components/table.tsx
function Table({caption:e,columns:t,rows:n,keyOf:r,kind:i,empty:a}){
if(a&&!n.length)return k(Empty,null,a);
let o=isGrouped(n)?n:[
{rows:n}];
return k(`table`,{class:i},
k(`caption`,{class:`hidden`},e),
k(`thead`,null,
k(`tr`,null,t.map(e=>k(`th`,{key:e.name,scope:`col`,class:e.kind},e.name)))),o.map(({title:e,rows:n},i)=>k(`tbody`,{key:i},e&&k(`tr`,{class:`group`},
k(`th`,{scope:`rowgroup`,colSpan:t.length},e)),n.map(e=>k(`tr`,{key:r(e)},t.map(t=>k(`td`,{key:t.name,class:t.kind,"data-name":t.name},t.cell(e))))))))}
function isGrouped(e){
return e[0]!==void 0&&`rows`in e[0]}
function numberColumn(e,t,n=`number`){
return{name:e,kind:n,cell:e=>formatNumber(t(e))}}
function partitionColumn(e){
return e.every(e=>e.partition===1)?[]:[
{name:`Partition`,kind:`number faint`,cell:e=>e.partition}]}
// src/lib/time.ts
var SECOND=1e3,
MINUTE=60*SECOND,
HOUR=60*MINUTE,
DAY=24*HOUR;
function formatDuration(e){
let t=Math.max(0,Math.round(e));
if(t<SECOND)return`${t} ms`;
if(t<10*SECOND)return`${Number((t/SECOND).toFixed(1))} s`;
let n=Math.floor(t/DAY),
r=Math.floor(t/HOUR)%24,
i=Math.floor(t/MINUTE)%60,
a=Math.floor(t/SECOND)%60;
return n?twoUnits(`${n} d`,r,`h`):r?twoUnits(`${r} h`,i,`min`):i?twoUnits(`${i} min`,a,`s`):`${a} s`}
function twoUnits(e,t,n){
return t?`${e} ${t} ${n}`:e}
function formatAge(e){
return e<SECOND?`just now`:e<MINUTE?`${Math.floor(e/SECOND)} s ago`:e<HOUR?`${Math.floor(e/MINUTE)} min ago`:e<2*DAY?`${Math.floor(e/HOUR)} h ago`:`${Math.floor(e/DAY)} d ago`}
var UNITS={ms:1,s:SECOND,m:MINUTE,h:HOUR,d:DAY};
function formatApiDuration(e){
let[,t,n=``]=/^([\d.]+)(\D+)$/.exec(e)??[],
r=UNITS[n];
return r?formatDuration(Number(t)*r):e}
var TIME={hour:`2-digit`,minute:`2-digit`,second:`2-digit`,fractionalSecondDigits:3},
DATE={day:`numeric`,month:`short`};
function formatMoment(e){
return new Date(e).toLocaleString(`en-GB`,{...DATE,year:`numeric`,...TIME,timeZoneName:`short`})}
function formatTime(e,t){
return new Date(e).toLocaleString(`en-GB`,t?{...DATE,...TIME}:TIME)}
// src/components/time.tsx
var now=y(Date.now());
setInterval(()=>{
document.hidden||(now.value=Date.now())},1e3);
function Ago({at:e}){
return k(`time`,{dateTime:e,title:formatMoment(e)},formatAge(now.value-Date.parse(e)))}
function Until({at:e}){
let t=Date.parse(e)-now.value;
return k(`time`,{dateTime:e,title:formatMoment(e)},t>0?`in ${formatDuration(t)}`:`now`)}
function Duration({from:e,to:t}){
let n=t?Date.parse(t):now.value;
return k(`span`,{title:`since ${formatMoment(e)}`},formatDuration(n-Date.parse(e)))}
// src/components/run-table.tsx
var COLUMNS$3=[
{name:`Status`,cell:e=>k(StatusBadge,{status:e.status})},
{name:`Run`,cell:e=>k(RunLink,{id:e.id})},
{name:`Status detail`,kind:`long`,cell:e=>k(`p`,{class:`detail`},capitalize(e.sentence??``))},
{name:`Workflow`,kind:`wide faint`,cell:versionOf},
{name:`Started`,kind:`number`,cell:e=>k(Ago,{at:e.started})},
{name:`Duration`,kind:`number wide faint`,cell:e=>k(Duration,{from:e.started,to:e.ended})}];
function RunTable({runs:e,...t}){
return k(Table,{kind:`runs`,columns:COLUMNS$3,rows:e,keyOf:e=>e.id,...t})}
function RunsSection({title:e,query:t,link:n,empty:r}){
let i=useRead(`/runs`,{...t,explain:!0},RUN_DETAILS);
return k(Section,{title:e,aside:n},
k(Loaded,{reading:i,what:`runs`},({runs:t,next_page_token:i})=>k($,null,
k(RunTable,{caption:e,runs:t,empty:r}),!n&&i&&k(`p`,{class:`faint`},`Showing the newest `,t.length,`.`))))}
function RunLink({id:e}){
return k(`a`,{class:`id`,"data-row":!0,href:runHref(e)},e)}
// src/components/attention.tsx
var APPROVALS_MAX=100,
STUCK_MAX$1=50,
INTERVAL_MS$4=15e3;
function useOverview(){
return useRead(`/overview`,{},{on:isRunChange,everyMs:INTERVAL_MS$4})}
function useApprovals(e){
return useRead(`/waits`,{run:e,page_size:APPROVALS_MAX},{on:isWaitChange,everyMs:INTERVAL_MS$4})}
function useStuckRuns(e={}){
let{find:t,...n}=e,
r=e=>useRead(`/runs`,{...n,status:e,page_size:STUCK_MAX$1,explain:!0},RUN_DETAILS),
[i,a]=[r(`quarantined`),r(`paused`)];
return{data:i.data&&a.data&&[...i.data.runs,...a.data.runs],error:i.error??a.error,refresh:()=>{
i.refresh(),a.refresh()}}}
function stuckRuns(e){
return sum(STUCK_STATUSES.map(t=>toNumber(e?.open_runs[t])))}
function useAttention(){
let[e,t]=[useOverview().data,useApprovals().data],
n=stuckRuns(e),
r=t?.waits.length??0,
i=n+r,
a=[];
return r&&a.push(plural(r,`pending approval`)),n&&a.push(plural(n,`stuck run`)),{count:t?.next_page_token||i>99?`99+`:String(i),summary:i?`${listOf(a)} ${i===1?`needs`:`need`} attention`:``,isKnown:e!==void 0&&t!==void 0}}
function StuckRun({run:e,children:t}){
return k(AttentionItem,{badge:statusStyle(e.status),name:k(RunLink,{id:e.id}),detail:capitalize(e.sentence??``)},t)}
function AttentionItem({badge:{icon:e,label:t},name:n,detail:r,children:i}){
return k(`li`,null,
k(Badge,{icon:e,label:t,tone:`attention`}),
k(`span`,{class:`item-text`},n,` `,
k(`span`,{class:`detail`},r)),i)}
// src/components/brand.tsx
function Brand(){
return k($,null,
k(`svg`,{viewBox:`0 0 32 32`,"aria-hidden":`true`},
k(`path`,{d:`M16 3v11M16 12c0 8-10 5-11 15M16 12v15M16 12c0 8 10 5 11 15`})),`Holdfast`)}
// src/components/use-timeout.ts
function useTimeout(e,t,n){
A(()=>{
if(!e)return;
let r=setTimeout(n,t);
return()=>clearTimeout(r)},[e])}
// src/components/connection.tsx
var SHOWN_FOR_MS=8e3;
function ConnectionStatus(){
let e=reconnectedTo.value;
useTimeout(e,SHOWN_FOR_MS,()=>{
reconnectedTo.value=null});
let[t,n]=statusOf$1(e);
return k(`p`,{class:`connection ${t}`,role:`status`,title:currentNode.value||location.origin},n)}
function statusOf$1(e){
return connection.value===`lost`?[`lost`,`Connection lost. Trying other nodes…`]:hasNoLeader.value?[`lost`,`No leader. Showing data of n${answeredBy.value}.`]:e?[`live`,`Reconnected to n${e}`]:connection.value===`live`?[`live`,`Connected to n${answeredBy.value??`…`}`]:[``,`Connecting…`]}
// src/components/search.tsx
function Search(){
let{route:e,path:t,query:n}=useLocation(),
r=pathOf(t)===`/runs`,
i=r?filtersFrom(n):{},
a=T(null),
o=i.attribute||i.find||``;
A(()=>{
a.current&&a.current!==document.activeElement&&(a.current.value=o)},[o]);
let s=async t=>{
t.preventDefault();
let n=t.target,
r=String(new FormData(n).get(`find`)).trim();
await exists(r)?(n.reset(),e(runHref(r))):e(runsHref({...i,...parseSearch(r)}))},
c=t=>r&&e(runsHref({...i,...parseSearch(t)}),!0);
return k(`form`,{class:`search`,role:`search`,onSubmit:s},
k(`input`,{id:`find`,name:`find`,type:`search`,"aria-label":`Find a run by ID or attribute`,title:`A run ID, part of one, or an attribute such as customer=ada`,placeholder:`Find a run`,autocomplete:`off`,spellcheck:!1,ref:a,onInput:e=>c(e.currentTarget.value)}),
k(`kbd`,{"aria-hidden":`true`},`/`))}
async function exists(e){
if(!e)return!1;
try{
return await read(`/runs/{id}`,{id:e}),!0}catch{
return!1}}
// src/pages/menu.ts
var PAGES=[
{name:`Overview`,path:`/`,key:`o`},
{name:`Runs`,path:`/runs`,key:`r`},
{name:`Inbox`,path:`/waits`,key:`w`},
{name:`Errors`,path:`/errors`,key:`e`},
{name:`Workers`,path:`/workers`,key:`k`},
{name:`Limits`,path:`/limits`,key:`l`},
{name:`Schedules`,path:`/schedules`,key:`s`},
{name:`Workflows`,path:`/workflows`,key:`f`},
{name:`Cluster`,path:`/cluster`,key:`c`}];
// src/components/preference.ts
function preference(e,t){
let n=`holdfast.${e}`,
r=null;
try{
r=localStorage.getItem(n)}catch{}
let i=y(r??t);
return x(()=>{
let e=i.value;
try{
e===t?localStorage.removeItem(n):localStorage.setItem(n,e)}catch{}}),i}
// src/components/fields.tsx
function Field({label:e,hint:t,control:n}){
let r=P();
return k(`div`,{class:`field`},
k(`label`,{for:r},e),n(r),t&&k(`p`,{class:`hint`,"aria-live":`polite`},t))}
function TextField({label:e,hint:t,...n}){
return k(Field,{label:e,hint:t,control:e=>k(`input`,{id:e,autocomplete:`off`,...n})})}
function SelectField({label:e,hint:t,options:n,onChoose:r,...i}){
return k(Field,{label:e,hint:t,control:e=>k(`select`,{id:e,...i,onChange:e=>r?.(e.currentTarget.value)},n.map(([e,t])=>k(`option`,{key:e,value:e},t)))})}
var CHOOSE=[``,`Choose…`],
userName=preference(`who`,``);
function NameField(){
return k(TextField,{name:`by`,label:`Your name`,hint:`Stored with the run.`,required:!0,autocomplete:`name`,defaultValue:userName.peek(),onChange:e=>userName.value=e.currentTarget.value.trim()})}
function ReasonField({required:e=!1}){
return k(TextField,{name:`reason`,label:`Reason`,hint:e?`Stored with the run.`:`Optional. Stored with the run.`,required:e})}
function textOf(e,t){
return String(e.get(t)??``).trim()}
function Checkbox({label:e,isChecked:t,onToggle:n}){
return k(`label`,{class:`choice`},
k(`input`,{type:`checkbox`,checked:t,onChange:e=>n(e.currentTarget.checked)}),e)}
// src/components/shortcuts.tsx
var SEQUENCE_MS=1200,
setting=preference(`keys`,`on`),
isHelpOpen=y(!1);
function isTyping(e){
return e instanceof HTMLElement&&e.closest(`input, textarea, select, dialog`)!==null}
function Shortcuts(){
let{route:e}=useLocation();
return A(()=>{
let t=0,
n=n=>{
let{key:r,ctrlKey:i,metaKey:a,altKey:o,target:s}=n;
if(i||a||o||isTyping(s)||setting.value!==`on`)return;
let c=Date.now()-t<SEQUENCE_MS&&PAGES.find(e=>e.key===r);
if(t=0,c)e(href(c.path));else if(r===`g`)t=Date.now();else if(r===`j`)moveFocus(1);else if(r===`k`)moveFocus(-1);else if(r===`?`)isHelpOpen.value=!0;else if(r===`/`)document.querySelector(`#find`)?.focus();else return;
n.preventDefault()};
return addEventListener(`keydown`,n),()=>removeEventListener(`keydown`,n)},[e]),isHelpOpen.value?k(Help,null):null}
function moveFocus(e){
let t=[...document.querySelectorAll(`main [data-row]`)],
n=t.indexOf(document.activeElement),
r=t[n<0?0:Math.min(t.length-1,Math.max(0,n+e))];
r?r.focus():document.querySelector(`main .loading`)&&focusFirstRow()}
function focusFirstRow(){
let e=new AbortController,
t=new MutationObserver(()=>{
let t=document.querySelector(`main [data-row]`);
t&&(e.abort(),t.focus())});
e.signal.addEventListener(`abort`,()=>t.disconnect());
for(let t of[`keydown`,`pointerdown`])addEventListener(t,()=>e.abort(),{capture:!0,signal:e.signal});
t.observe(document.body,{childList:!0,subtree:!0})}
function Help(){
let e=T(null);
return A(()=>e.current?.showModal(),[]),k(`dialog`,{ref:e,onClose:()=>{
isHelpOpen.value=!1},"aria-labelledby":`shortcuts`},
k(`h2`,{id:`shortcuts`},`Keyboard shortcuts`),
k(`dl`,{class:`keys`},
k(Shortcut,{keys:[`/`],action:`Find a run`}),
k(Shortcut,{keys:[`j`,`k`],action:`Next or previous row`}),
k(Shortcut,{keys:[`Enter`],action:`Open the selected row`}),PAGES.map(e=>k(Shortcut,{key:e.key,keys:[`g`,e.key],action:`Go to ${e.name}`})),
k(Shortcut,{keys:[`?`],action:`Show keyboard shortcuts`})),
k(Checkbox,{label:`Enable single-key shortcuts`,isChecked:setting.value===`on`,onToggle:e=>setting.value=e?`on`:`off`}),
k(`div`,{class:`buttons`},
k(Button,{onClick:()=>e.current?.close()},`Close`)))}
function Shortcut({keys:e,action:t}){
return k(`div`,null,
k(`dt`,null,e.map(e=>k(`kbd`,{key:e},e))),
k(`dd`,null,t))}
// src/components/theme.tsx
var THEMES=[``,`light`,`dark`],
theme=preference(`theme`,``);
x(()=>{
theme.value?document.documentElement.dataset.theme=theme.value:delete document.documentElement.dataset.theme});
function ThemeButton(){
let e=THEMES[(THEMES.indexOf(theme.value)+1)%THEMES.length]??``;
return k(Button,{class:`quiet`,onClick:()=>theme.value=e},
k(`span`,{class:`theme-label`},`Theme: `),theme.value||`system`)}
// src/components/node-status.tsx
var INTERVAL_MS$3=2e3;
function useCluster(){
let e={on:isLeaderChange,everyMs:INTERVAL_MS$3};
return{cluster:useRead(`/cluster`,{},e),nodes:useRead(`/cluster/nodes`,{},e)}}
function NodeStatus({node:e}){
let t=e.failure?`Replica stopped`:!e.reachable&&`Unreachable`;
return t?k(Badge,{icon:`cross`,tone:`error`,label:t}):e.leads.length?k(Badge,{icon:`play`,tone:`active`,label:`Leader`}):k(Badge,{label:e.voter?`Follower`:`Learner`})}
// src/components/page-header.tsx
var isFirstPage=!0;
function PageHeader({title:e,name:t=e,children:n}){
let r=T(null);
return A(()=>{
isFirstPage||r.current?.focus({preventScroll:!0}),isFirstPage=!1},[]),A(()=>{
document.title=`${e} · Holdfast`},[e]),k(`header`,{class:`page-header`},
k(`h1`,{ref:r,tabIndex:-1},t),
k(`p`,{class:`summary`},n))}
// src/components/unknown.tsx
function OrUnknown({children:e}){
return k($,null,e??k(`span`,{title:`unknown`},`–`))}
// src/lib/cluster-summary.ts
function clusterSummary({groups:e},t){
if(e.some(e=>e.leader===null))return`No leader: the nodes are electing one. No data is lost.`;
let n=[...new Set(e.map(e=>`n${e.leader}`))],
r=t.filter(e=>!e.reachable||e.failure).map(e=>`n${e.node}`),
i=`${t.length-r.length} of ${t.length} nodes up`,
a=`${listOf(n)} ${n.length===1?`is leader`:`are leaders`}`;
return r.length?`Degraded: ${i}, ${listOf(r)} down, ${a}`:`Healthy: ${i}, ${a}`}
function replicationLag({node:e},t){
let n=t.flatMap(e=>e.replicas).filter(t=>t.node===e).map(e=>e.lag);
if(!n.length||n.includes(null))return null;
let r=Math.max(...n.map(toNumber));
return r?`${plural(r,`entry`,`entries`)} behind`:`up to date`}
// src/pages/cluster.tsx
var DISK_LOW_PERCENT=15;
function ClusterPage(){
let{cluster:e,nodes:t}=useCluster(),
n=e.data?.groups??[],
r=sum(n.map(e=>toNumber(e.runs_without_wake_source)));
return k($,null,
k(PageHeader,{title:`Cluster`},e.data&&t.data&&clusterSummary(e.data,t.data.nodes)),e.data?.insecure&&k(`p`,{class:`warning`},`This cluster runs with --insecure: anyone who can reach a node has full control of it.`),r>0&&k(`p`,{class:`error`},plural(r,`run`),` cannot continue. This is a bug in Holdfast. Please report it.`),
k(Loaded,{reading:t,what:`nodes`},({nodes:e})=>k(`div`,{class:`nodes`},e.map(e=>k(NodeSheet,{key:e.node,node:e,partitions:n})))),e.data?.demo&&permits(`admin`)&&k(KillLeader,null),
k(Section,{title:`Partitions`},
k(Loaded,{reading:e,what:`partitions`},({groups:e})=>k(Table,{caption:`Partitions`,columns:[...COLUMNS$2,...lagColumns(e)],rows:e,keyOf:e=>e.partition}))))}
function NodeSheet({node:e,partitions:t}){
let{api:n,failure:r,fsync_p99:i,version:a,disk_free_percent:o}=e,
s=`n${e.node}`,
c=o!==null&&o<DISK_LOW_PERCENT,
l={Replication:replicationLag(e,t),"fsync p99":i&&formatApiDuration(i),Version:a,"Disk free":c?k(Badge,{icon:`alert`,tone:`attention`,label:`Low, ${o}%`}):o&&`${o}%`};
return k(Section,{title:s,aside:k(NodeStatus,{node:e})},
k(`p`,{class:`faint code`},n),r&&k(`p`,{class:`error`},r),
k(`dl`,{class:`facts`},Object.entries(l).map(([e,t])=>k(`div`,{key:e},
k(`dt`,null,e),
k(`dd`,null,
k(OrUnknown,null,t))))),o!==null&&k(`meter`,{"aria-label":`Free disk space of ${s}`,min:0,max:100,low:DISK_LOW_PERCENT,optimum:100,value:o}))}
function KillLeader(){
return k(`section`,{class:`sheet demo`,"aria-labelledby":`demo`},
k(`div`,null,
k(`h2`,{id:`demo`},`Try it`),
k(`p`,null,`This is a demo cluster. Kill the leader and watch: no run is lost, and this page keeps working.`)),
k(Button,{class:`danger`,onClick:()=>perform(`kill the leader`,()=>change(`post`,`/demo/kill-leader`,{},void 0,!1),({node:e})=>`Killed n${e} (SIGKILL). Another node takes over, and n${e} restarts in a moment.`)},`Kill the leader`))}
var COLUMNS$2=[
{name:`Partition`,kind:`first`,cell:({partition:e})=>e},
{name:`Leader`,cell:({leader:e})=>e?`n${e}`:k(Badge,{icon:`alert`,tone:`error`,label:`None`})},numberColumn(`Term`,({term:e})=>e),
{name:`Applied`,kind:`number`,cell:({applied:e,committed:t})=>`${formatNumber(e)}${e===t?``:` of ${formatNumber(t)}`}`},numberColumn(`Snapshot`,({snapshot:e})=>e,`number wide`),
{name:`Last quorum ack`,kind:`number`,cell:({quorum_ack_age:e})=>k(OrUnknown,null,e&&`${formatApiDuration(e)} ago`)},numberColumn(`Open runs`,({open_runs:e})=>e)];
function lagColumns(e){
let t=e.flatMap(({replicas:e})=>e.map(e=>e.node));
return[...new Set(t)].sort().map(e=>({name:`n${e} lag`,kind:`number`,cell:({replicas:t})=>{
let n=t.find(t=>t.node===e)?.lag;
return k(OrUnknown,null,n&&formatNumber(n))}}))}
// src/pages/errors.tsx
var COLUMNS$1=[
{name:`Runs`,kind:`number`,cell:({count:e,open:t})=>k($,null,
k(`strong`,null,formatNumber(e)),t>0&&k(`span`,{class:`faint`},` `,formatNumber(t),` open`))},
{name:`Workflow`,cell:({workflow:e})=>k(`a`,{href:runsHref({status:`failed`,workflow:e})},e)},
{name:`Step`,cell:({step:e})=>e?k(`strong`,null,e):`workflow code`},
{name:`Code and message`,kind:`long`,cell:({code:e,message:t})=>k(`p`,{class:`detail`},e&&k(`code`,null,e),` `,t)},
{name:`Latest run`,cell:({example:e})=>k(RunLink,{id:e})},
{name:`First seen`,kind:`number wide faint`,cell:({first:e})=>k(Ago,{at:e})},
{name:`Last seen`,kind:`number`,cell:({last:e})=>k(Ago,{at:e})}];
function ErrorsPage(){
let{workflow:e}=useLocation().query,
t=useRead(`/errors`,{workflow:e},RUN_DETAILS);
return k($,null,
k(PageHeader,{title:`Errors`},t.data&&summaryOf$6(t.data,e)),
k(`section`,{class:`sheet`},
k(Loaded,{reading:t,what:`errors`},({errors:e})=>k(Table,{caption:`Errors, most frequent first`,columns:COLUMNS$1,rows:e,keyOf:({workflow:e,step:t,code:n})=>`${e} ${t} ${n}`,empty:`No errors.`}))))}
function summaryOf$6({errors:e,looked_at:t,complete:n},r){
let i=e.length?plural(e.length,`cause`):`No errors`,
a=`${plural(t,`run`)}${r?` of ${r}`:``}`;
return`${i} in ${n?a:`the newest ${a}`}`}
// src/lib/form-fields.ts
function schemaOf(e){
return e??{}}
function fieldsOf(e){
let{type:t=[],required:n=[],properties:r={}}=schemaOf(e);
if(t.join()===`null`)return[];
let i=t.includes(`object`)?[...new Set([...n,...Object.keys(r)])]:[];
return i.length?i.map(e=>({name:e,input:inputOf(r[e]),required:n.includes(e)})):[
{input:inputOf(e),required:!0}]}
function inputOf(e){
let t=(schemaOf(e).type??[]).filter(e=>e!==`null`);
return t.length&&t.every(e=>e===`number`||e===`integer`)?`number`:t.join()===`boolean`?`boolean`:t.join()===`string`?`text`:`json`}
function controlName({name:e}){
return e===void 0?`value`:`value.${e}`}
function formJson(e,t){
let n=e=>String(t.get(controlName(e))??``),
r=e=>e.input===`text`?JSON.stringify(n(e)):typedJson(n(e)).text,
[i]=e;
return i?i.name===void 0?new JsonText(r(i)):new JsonText(`{${e.filter(e=>n(e)!==``).map(e=>`${JSON.stringify(e.name)}:${r(e)}`).join()}}`):new JsonText(`null`)}
// src/lib/responder.ts
function withResponder(e,t,n){
let r=JSON.parse(e.text);
if(typeof r!=`object`||!r||Array.isArray(r))return e;
let{properties:i={},"x-aliases":a=[]}=schemaOf(n),
o=Object.keys(i);
if([`by`,...a].some(e=>Object.hasOwn(r,e))||o.length&&!o.includes(`by`))return e;
let s=Object.keys(r).length?`,`:``;
return new JsonText(`{"by":${JSON.stringify(t)}${s}${e.text.slice(1)}`)}
// src/components/dialog.tsx
var OnClose=U(()=>{});
function DialogButton({dialog:e,isHidden:t=!1,...n}){
let[r,i]=d(!1);
return k($,null,!t&&k(Button,{...n,onClick:()=>i(!0)}),r&&k(OnClose.Provider,{value:()=>i(!1)},e))}
function Dialog({title:e,action:t,isDangerous:n=!1,dismiss:r=`Cancel`,onSubmit:i,children:a}){
let o=j(OnClose),
s=T(null),
[c,l]=d(!1);
return A(()=>s.current?.showModal(),[]),k(`dialog`,{ref:s,onClose:o,"aria-labelledby":`dialog-title`},
k(`form`,{onSubmit:async e=>{
e.preventDefault(),l(!0);
let t=await i(new FormData(e.target));
l(!1),t&&o()}},
k(`h2`,{id:`dialog-title`},e),a,
k(`div`,{class:`buttons`},
k(`button`,{type:`submit`,class:n?`danger`:`primary`,disabled:c},c?`Sending…`:t),
k(Button,{onClick:()=>s.current?.close()},r))))}
// src/components/json-field.tsx
function JsonField({name:e,label:t,hint:n=`JSON`,required:r=!1}){
let i=T(null),
[a,o]=d(``),
s=()=>{
let e=syntaxError(i.current?.value??``);
i.current?.setCustomValidity(e),o(e)};
return k(Field,{label:t,hint:a||n,control:t=>k(`textarea`,{ref:i,id:t,name:e,class:`code`,rows:2,required:r,spellcheck:!1,"aria-invalid":a!==``,onInput:s})})}
function syntaxError(e){
try{
return e&&typedJson(e),``}catch(e){
return`Invalid JSON: ${e.message}`}}
// src/components/value-form.tsx
function ValueForm({schema:e,label:t,without:n}){
let[r,i]=d(!1),
a=fieldsOf(e),
o=a[0]?.name!==void 0||a[0]?.input!==`json`;
return a.length?k($,null,o&&!r?a.filter(({name:e})=>e===void 0||e!==n).map(e=>k(ValueField,{key:e.name,field:e,label:e.name??t})):k(JsonField,{name:`json`,label:t,hint:`JSON, such as {"approved": true}`,required:!0}),o&&k(Checkbox,{label:`Enter as JSON`,isChecked:r,onToggle:i})):null}
function valueFrom(e,t){
let n=t.get(`json`);
return n===null?formJson(fieldsOf(e),t):typedJson(String(n))}
function ValueField({field:e,label:t}){
let{input:n,required:r}=e,
i={name:controlName(e),label:t,required:r,hint:r?``:`Optional`};
return n===`json`?k(JsonField,i):n===`boolean`?k(SelectField,{...i,options:YES_OR_NO}):k(TextField,{...i,...n===`number`&&NUMBER})}
var YES_OR_NO=[CHOOSE,[`true`,`Yes`],[`false`,`No`]],
NUMBER={inputMode:`decimal`,pattern:`-?(0|[1-9][0-9]*)([.][0-9]+)?([eE][+\\-]?[0-9]+)?`,title:`A number such as 42 or 19.95`},
PAST_TENSE={approve:`Approved`,reject:`Rejected`,answer:`Answered`};
function decisionsFor(e){
return e.yes_or_no?[`approve`,`reject`]:[`answer`]}
function ApprovalCard({approval:e}){
let{ask:t,run_id:n,since:r,due:i}=e;
return k(`article`,{class:`approval`,"aria-label":t},
k(`span`,{class:`tone-attention`},
k(Icon,{name:`hourglass`})),
k(`div`,null,
k(`h3`,null,t),
k(`p`,{class:`faint`},
k(RunLink,{id:n}),` · requested `,
k(Ago,{at:r}),i&&k($,null,` · expires `,
k(Until,{at:i})))),permits(`operator`)&&k(`div`,{class:`buttons`},decisionsFor(e).map(t=>k(DialogButton,{key:t,class:t===`reject`?``:`primary`,dialog:k(DecisionDialog,{approval:e,decision:t})},capitalize(t),`…`))))}
function DecisionDialog({approval:e,decision:t}){
let[n]=d(e);
return k(Dialog,{title:n.ask,action:capitalize(t),isDangerous:t===`reject`,onSubmit:e=>decide(n,t,e)},
k(DecisionFields,{approval:n,decision:t}))}
function DecisionFields({approval:e,decision:t}){
return k($,null,
k(NameField,null),t===`answer`&&k(ValueForm,{schema:e.schema,label:`Response`,without:`by`}),t===`approve`&&k(`details`,null,
k(`summary`,null,`Custom response (JSON)`),
k(JsonField,{name:`json`,label:`Response`,hint:`Optional. JSON such as {"approved": true}. Your name is added as “by”.`})),t===`reject`&&k(ReasonField,null))}
function decide(e,t,n){
let r=textOf(n,`by`);
return perform(t,()=>send$1(e,t,n,r),()=>`${PAST_TENSE[t]} as ${r}: ${e.ask}`)}
function send$1(e,t,n,r){
let{token:i,run_id:a,signal:o,schema:s}=e,
c=textOf(n,`reason`),
l=textOf(n,`json`),
u=t===`answer`?valueFrom(s,n):l&&typedJson(l),
f=u?withResponder(u,r,s):void 0;
return i===null?change(`post`,`/runs/{id}/signals/{name}`,{id:a,name:o},{payload:f??{approved:t===`approve`,by:r,reason:c}}):t===`reject`?change(`post`,`/waits/{token}/reject`,{token:i},{by:r,reason:c}):change(`post`,`/waits/{token}`,{token:i},{by:r,payload:f})}
// src/components/pause.ts
function pause(e,t){
perform(`pause ${e}`,()=>t(e,`pause`,{reason:`from the console`}),()=>`Paused ${e}.`,{label:`Resume`,run:()=>resume(e,t)}).finally(refreshReads)}
function resume(e,t){
perform(`resume ${e}`,()=>t(e,`resume`),()=>`Resumed ${e}.`,{label:`Pause`,run:()=>pause(e,t)}).finally(refreshReads)}
// src/lib/attempts.ts
var STATE_LABELS={scheduled:`queued`,leased:`running`,backoff:`retry backoff`,waits_for_limit:`waiting for a limit`,held:`stuck`,timer:`sleeping`,wait:`waiting`,child:`child run`,map:`in progress`,owed:`will run on failure`,withdrawn:`will run when the run ends`,waits_for_step:`waiting for its step to end`};
function stateLabel(e){
return STATE_LABELS[e]??e}
function attemptedIn(e){
return[...e.open,...e.undos]}
var isInProgress=({state:e})=>[`leased`,`scheduled`,`map`].includes(e),
isHeldBack=({state:e})=>e===`backoff`||e===`held`,
isFailing=e=>isHeldBack(e)||e.last_error!==null,
canBeSet=e=>isFailing(e)&&e.state!==`map`;
function nameOf(e){
return`undo`in e?e.undo:e.name}
function openStepText({name:e,state:t,attempt:n,due:r,limits:i,last_error:a,items:o},s){
let c=r&&formatDuration(Date.parse(r)-s);
return`${e}: ${{leased:`attempt ${n} running`,backoff:`attempt ${n} failed, retrying in ${c}`,polling:`polling, the next attempt in ${c}`,waits_for_limit:`waiting for limit ${i.join(`, `)}`,timer:`wakes up in ${c}`,wait:c?`waiting · expires in ${c}`:`waiting`,...o&&{map:`${itemsText(o)} · ${formatNumber(o.in_flight)} in progress`}}[t]??stateLabel(t)}${a?`: ${a}`:``}`}
function itemsText({all:e,done:t,failed:n}){
return joined([`${formatNumber(t)} of ${formatNumber(e)} items done`,n>0&&`${formatNumber(n)} failed`])}
function missingStepText({name:e},t,n){
let r=new Set(n.filter(e=>e.queue===t).flatMap(e=>e.steps));
return r.has(e)?null:`No worker on queue ${t} has registered step ${e}. Registered steps: ${[...r].sort().join(`, `)||`none`}`}
// src/run/outcome.tsx
var OUTCOMES$1=[CHOOSE,[`complete`,`Completed`],[`fail`,`Failed`]];
function OutcomeDialog({run:e,failing:t}){
let[n]=d(t),
[r,i]=d(0),
[a,o]=d(``),
s=n[r];
if(!s)return null;
let c=`undo`in s,
l=!c&&a===`fail`;
return k(Dialog,{title:`Set step outcome`,action:`Save outcome`,isDangerous:!0,onSubmit:t=>{
let n={id:e.id,step:`#${s.entry}`},
[r,i]=[textOf(t,`by`),textOf(t,`reason`)];
return perform(`set the outcome`,async()=>{
if(l){
let e={code:textOf(t,`code`),message:textOf(t,`message`)};
return change(`post`,`/runs/{id}/steps/{step}/fail`,n,{...e,by:r,reason:i})}
let e=c?void 0:typedJson(textOf(t,`output`));
return change(`post`,`/runs/{id}/steps/{step}/complete`,n,{output:e,by:r,reason:i})},()=>`Marked ${nameOf(s)} as ${l?`failed`:`completed`}.`)}},
k(`p`,null,`First check what really happened, for example with the payment provider. The step does not run again: the run continues with the outcome that you enter.`),
k(SelectField,{label:`Step`,hint:s.last_error,options:n.map((e,t)=>[String(t),nameOf(e)]),value:String(r),onChoose:e=>i(Number(e))}),!c&&k(SelectField,{label:`Outcome`,options:OUTCOMES$1,value:a,onChoose:o,required:!0}),!c&&a===`complete`&&k(JsonField,{name:`output`,label:`Output`,required:!0,hint:`The JSON that the step would have returned, or null if it returns nothing.`}),l&&k($,null,
k(TextField,{required:!0,name:`code`,label:`Error code`,hint:`A code that the workflow can handle, such as CARD_DECLINED.`}),
k(TextField,{required:!0,name:`message`,label:`Error message`,hint:`An explanation for people.`})),
k(NameField,null),
k(ReasonField,null))}
// src/lib/journal.ts
var CHANGE=`cx.patched.`;
function journalContext(e,{answers:t}){
let n=e.flatMap(e=>e.intents),
r=new Map([[`the run's own time ran out`,`Timed out (run timeout)`],[`nothing would have moved this run; woken by the audit`,`Resumed by an automatic check`]]);
for(let e of n){
let{entry:t}=e,
n=`with the results before it`;
if(r.set(`restarted from entry ${t}, ${n}`,`Restarted from ${intentName(e)}, ${n}`),e.kind!==`step`||!e.undo)continue;
let{step:i,undo:a}=e;
r.set(`${a} took back entry ${t}`,`${i} undone by ${a}`),r.set(`${i} (entry ${t}, by ${a})`,`${i} (undo ${a})`)}
return{intents:new Map(n.map(e=>[e.entry,e])),answers:t,wording:r}}
function journalLines(e,t){
let n=[...e.items?[itemsLine(e.items,t)]:[],...e.outcomes.map(n=>outcomeLine(n,e,t)),...e.intents.map(e=>intentLine(e,t))];
return e.cancel===null?e.note&&!answerIn(e,t)&&n.push(line(`paused`,noteText(e,t))):n.push(line(`stopped`,`Cancellation requested`,e.cancel)),n}
function noteText(e,t){
let n=e.note??``,
r=answerIn(e,t);
if(r)return decisionText(r,e);
for(let[r,i]of t.intents){
let t=`step #${r} was `;
if(n.startsWith(t))return`${i.kind===`step`&&!e.outcomes.length&&i.undo||intentName(i)} marked as ${n.slice(t.length)}`}
return t.wording.get(n)??capitalize(n.replace(/: $/,``))}
function answerIn(e,{answers:t}){
return t.find(t=>isAnsweredIn(t,e))}
function isAnsweredIn({signal:e,by:t,at:n},r){
return r.at===n&&r.note===`${e} was answered${t?` by ${t}`:``}`}
function answerText(e,t){
let n=t.find(t=>isAnsweredIn(e,t))?.outcomes.find(e=>e.kind===`done`)?.value??{},
{approved:r,reason:i}=n,
a=r??n,
o=a===!0?`Approved`:a===!1?`Rejected`:`Answered`,
s=e.by?`${o} by ${e.by}`:`${o} anonymously`;
return typeof i==`string`&&i?`${s} – “${i}”`:s}
function decisionText(e,t){
let n=answerText(e,[t]);
return`${e.signal}: ${n.charAt(0).toLowerCase()}${n.slice(1)}`}
function sinceFold(e){
let t=e.findLastIndex(({intents:e})=>e.some(({kind:e})=>e===`fold`));
return t>0?e.slice(t):e}
var LOOKS={started:[`play-outline`,`active`],waiting:[`hourglass`,`neutral`],paused:[`pause`,`neutral`],noted:[`check`,`neutral`],succeeded:[`check`,`success`],stopped:[`cross`,`neutral`],failed:[`cross`,`error`]};
function line(e,t,n=``,r){
let[i,a]=LOOKS[e];
return{icon:i,tone:a,text:t,detail:n,payload:r}}
function intentName(e){
switch(e.kind){case`step`:case`map`:return e.step;case`child`:return e.run_id;case`wait`:return e.signal;case`timer`:return`Sleep`;case`undo_to`:return`Undo`;default:return e.name}}
function changeText({kind:e,name:t}){
return e===`record`&&t.startsWith(CHANGE)?`Change ${t.slice(11)} applies`:null}
var WITHDRAWAL_REASONS={"cx.withdraw":`Cancelled by an undo`,"cx.fold":`Closed by the fold`,"cx.drop":`Not awaited any more`};
function endedItems({done:e,outcomes:t}){
let n=t.filter(e=>e.kind===`failed`).length;
return{done:e+t.length-n,failed:n}}
function itemsLine(e,t){
let n=t.intents.get(e.entry),
r=n?intentName(n):`Map ${e.entry}`,
{done:i,failed:a}=endedItems(e),
o=a>0?`${formatNumber(a)} failed`:``;
return line(`noted`,`${r}: ${plural(i,`item`)} completed`,o)}
function outcomeLine(e,t,n){
let r=n.intents.get(e.entry),
i=r?intentName(r):`Step ${e.entry}`;
switch(e.kind){case`done`:{
let a=answerIn(t,n),
o=r?.kind===`child`&&r.detached?`started`:`completed`;
return line(`succeeded`,a?decisionText(a,t):`${i} ${o}`,``,e.value)}case`failed`:{
let t=`${e.code}: ${e.message}`;
return line(`failed`,`${i} failed`,joined([plural(e.attempts,`attempt`),t]))}case`fired`:return line(`succeeded`,`${i} ended`);case`timed_out`:return line(`stopped`,`${i} timed out`);case`cancelled`:return line(`stopped`,`${i} cancelled`,e.message)}}
function intentLine(e,{intents:t}){
switch(e.kind){case`step`:case`map`:{
let t=e.kind===`map`?` for ${plural(e.items,`item`)}`:``;
return line(`started`,`${e.step} started${t}`,stepDetail(e),e.input)}case`child`:{
let{run_id:t,workflow:n,detached:r,input:i}=e;
return line(`started`,`${r?`Detached child`:`Child`} run ${t}`,n,i)}case`timer`:{
let{after:t,until:n}=e;
return line(`waiting`,`Sleeping ${t?`for ${formatApiDuration(t)}`:n&&`until ${formatMoment(n)}`}`)}case`wait`:{
let{signal:t,ask:n,timeout:r}=e,
i=r&&`expires after ${formatApiDuration(r)}`;
return line(`waiting`,`Waiting for ${t}`,joined([n,i]))}case`record`:{
let{name:t,value:n}=e,
r=changeText(e);
if(r)return line(`noted`,r);
let i=/^(view|attribute)\./.test(t),
a=i?`${capitalize(t.replace(`.`,` `))} left out`:`${t} recorded`;
return line(i?`stopped`:`noted`,a,``,n)}case`publish`:return line(`noted`,`View ${e.view} published`,``,e.value);case`set_attribute`:return line(`noted`,`Attribute ${Object.entries(e.attribute).map(([e,t])=>attributeFilter(e,t)).join(`, `)} set`);case`withdraw`:{
let n=e.operations.map(e=>t.get(e)).flatMap(e=>e?[intentName(e)]:[]),
r=WITHDRAWAL_REASONS[e.name]??`Lost the race`;
return line(`stopped`,n.length?`${r}: ${n.join(`, `)}`:r)}case`undo_to`:return line(`started`,`Undoing steps`);case`fold`:return line(`noted`,`Journal folded`,``,e.state);case`complete`:return line(`succeeded`,`Workflow completed`,``,e.output);case`fail`:return line(`failed`,`Workflow failed`,`${e.code}: ${e.message}`)}}
function stepDetail({queue:e,limits:t,certainty:n,probe:r,undo:i}){
return joined([e&&`queue ${e}`,t.length>0&&`limit ${t.join(`, `)}`,n===`at_most_once`&&`at most once`,r&&`probe ${r}`,i&&`undo ${i}`])}
// src/run/restart.tsx
var FAILURE=`failure`;
function RestartDialog({run:{id:e,status:t},rows:n}){
let r=t===`completed`?[]:[[FAILURE,`What has failed`]];
r.push([``,`The beginning`]);
for(let e of n.flatMap(e=>e.intents)){
let t=`#${e.entry}`;
[`step`,`map`,`child`].includes(e.kind)&&r.push([t,`${intentName(e)} ${t}`])}
let[i,a]=d(t===`completed`?``:FAILURE),
o=i===FAILURE?{from_failure:!0}:{from:i||void 0},
s=useRead(`/runs/{id}/restart`,{id:e,...o});
return k(Dialog,{title:`Restart ${e}?`,action:`Restart run`,isDangerous:!0,onSubmit:()=>perform(`restart ${e}`,()=>change(`post`,`/runs/{id}/restart`,{id:e},o),()=>`Restarted ${e}.`)},
k(`p`,null,`The run gets the same input and timeout.`),
k(SelectField,{name:`from`,label:`Restart from`,options:r,onChoose:a}),
k(Loaded,{reading:s,what:`what runs again`},({repeated:e,incomplete:t})=>k($,null,
k(`p`,null,e.length?`These steps run again:`:`No step runs again.`),
k(`ul`,null,e.map(({name:e,state:t,entry:n,count:r,child_run:i})=>k(`li`,{key:n+t},i??e,` #`,n,r>1&&` and ${r-1} more`,`: `,STATES[t]))),t&&k(`p`,null,`Others may run again, because the journal is incomplete.`))))}
var STATES={done:`completed, so it happens twice`,unclear:`may have happened`,failed:`failed`,undone:`undone, or not begun`};
// src/run/signal.tsx
function SignalDialog({run:e}){
let t=e.open.filter(e=>e.state===`wait`),
n=t.map(e=>e.name),
[r,i]=d(n[0]??``),
[a,o]=d(),
s=useApprovals(e.id).data?.waits.find(e=>e.signal===r),
c=T(new Map).current;
s&&!c.has(r)&&c.set(r,s);
let l=c.get(r),
u=l?decisionsFor(l):[],
f=u.length===1?u[0]:a,
p=t.find(e=>e.name===r)?.schema;
return k(Dialog,{title:`Send a signal to ${e.id}`,action:`Send`,onSubmit:t=>{
if(l&&f)return decide(l,f,t);
let n={id:e.id,name:textOf(t,`name`)};
return perform(`send ${r}`,()=>change(`post`,`/runs/{id}/signals/{name}`,n,{payload:valueFrom(p,t)}),()=>`Sent ${r} to ${e.id}.`)}},
k(TextField,{name:`name`,label:`Name`,required:!0,list:`signals`,value:r,onInput:e=>i(e.currentTarget.value),spellcheck:!1,hint:l?.ask??(n.length?`The run is waiting for ${listOf(n)}.`:`The run is not waiting for a signal. The signal is stored until the run reads it.`)}),
k(`datalist`,{id:`signals`},n.map(e=>k(`option`,{key:e,value:e}))),u.length>1&&k(SelectField,{label:`Response`,options:[CHOOSE,...u.map(e=>[e,capitalize(e)])],value:f??``,onChoose:e=>o(e),required:!0}),l?f&&k(DecisionFields,{key:f,approval:l,decision:f}):k(ValueForm,{key:p?r:null,schema:p,label:`Payload`}))}
// src/run/actions.tsx
function changeRun(e,t,n={}){
return change(`post`,`/runs/{id}/${t}`,{id:e},n)}
function retry(e){
return perform(`retry ${e}`,()=>retryNow(e),()=>`Retrying ${e} now.`)}
var WRONG_STATUS=`HF2002`,
RETRY_REQUESTS_MAX=5;
async function retryNow(e){
for(let t=1;;t++)try{
return await changeRun(e,`retry`)}catch(n){
if(!(n instanceof ApiError&&n.code===WRONG_STATUS)||t===RETRY_REQUESTS_MAX)throw n;
let r=attemptedIn(await read(`/runs/{id}`,{id:e}));
if(r.some(e=>e.last_error!==null&&isInProgress(e)))return;
if(!r.some(isHeldBack))throw n}}
function Actions$1({run:e,rows:t=[]}){
return isEnded(e.status)?k(DialogButton,{dialog:k(RestartDialog,{run:e,rows:t})},`Restart…`):k(OpenRunActions,{run:e})}
function OpenRunActions({run:e}){
let{id:t,status:n}=e,
r=STUCK_STATUSES.some(e=>e===n),
i=!r&&n!==`undoing`&&n!==`scheduled`,
a=attemptedIn(e),
o=a.filter(canBeSet);
return k($,null,r&&k(Button,{class:`primary`,onClick:()=>resume(t,changeRun)},`Resume`),a.some(isFailing)&&k(Button,{onClick:()=>retry(t)},`Retry now`),
k(DialogButton,{isHidden:!o.length,dialog:k(OutcomeDialog,{run:e,failing:o})},`Set outcome…`),
k(DialogButton,{dialog:k(SignalDialog,{run:e})},`Send signal…`),i&&k(Button,{onClick:()=>pause(t,changeRun)},`Pause`),
k(DialogButton,{isHidden:n===`undoing`,dialog:k(CancelDialog,{run:e})},`Cancel…`),
k(DialogButton,{dialog:k(TerminateDialog,{run:e})},`Terminate…`))}
function CancelDialog({run:{id:e,undos:t}}){
let n=t.toReversed().map(e=>e.undo);
return k(EndDialog,{id:e,action:`cancel`,result:`Cancellation of ${e} requested.`},`The run stops at its next step.`,` `,n.length?`Its completed steps are undone by ${listOf(n)}.`:`So far there is nothing to undo.`)}
function TerminateDialog({run:{id:e,undos:t}}){
let n=t.toReversed().map(e=>e.step);
return k(EndDialog,{id:e,action:`terminate`,result:`Terminated ${e}.`},`The run ends immediately, and nothing is undone.`,n.length>0&&` The effects of ${listOf(n)} remain. To undo them, cancel the run instead.`)}
function EndDialog({id:e,action:t,result:n,children:r}){
return k(Dialog,{title:`${capitalize(t)} ${e}?`,action:`${capitalize(t)} run`,isDangerous:!0,dismiss:`Keep running`,onSubmit:r=>perform(`${t} ${e}`,()=>changeRun(e,t,{reason:textOf(r,`reason`)}),()=>n)},
k(`p`,null,r),
k(ReasonField,{required:t===`terminate`}))}
// src/pages/inbox.tsx
function InboxPage(){
let{summary:e,isKnown:t}=useAttention(),
n={approvals:useApprovals(),stuck:useStuckRuns()},
r=T(n),
[i,a]=d(!1);
i||(r.current=n);
let{approvals:o,stuck:s}=r.current;
return k($,null,
k(PageHeader,{title:`Inbox`},t&&(e||`Nothing needs attention.`)),
k(`section`,{class:`approvals`},
k(`h2`,null,`Pending approvals`),
k(Loaded,{reading:o,what:`approvals`},({waits:e,next_page_token:t})=>k($,null,e.map(e=>k(ApprovalCard,{key:`${e.run_id} ${e.signal}`,approval:e})),!e.length&&k(Empty,null,`No pending approvals.`),t&&k(Empty,null,`Showing the oldest `,e.length,`. More appear as you respond to these.`)))),
k(Section,{title:`Stuck runs`},
k(Loaded,{reading:s,what:`stuck runs`},e=>e.length?k(`ul`,{class:`items`,onPointerMove:()=>a(!0),onPointerLeave:()=>a(!1)},e.map(e=>k(StuckRun,{key:e.id,run:e},permits(`operator`)&&k(`span`,{class:`buttons`},
k(Button,{onClick:()=>resume(e.id,changeRun)},`Resume`),e.status===`paused`&&k(Button,{onClick:()=>retry(e.id)},`Retry now`))))):k(Empty,null,`No stuck runs. Runs that exhaust their retries or crash their workers are held here until you resume them.`))))}
// src/pages/limits.tsx
var INTERVAL_MS$2=2e3;
function LimitsPage(){
let e=useRead(`/limits`,{},{on:isLimitChange,everyMs:INTERVAL_MS$2}),
[t,n]=d();
return k($,null,
k(PageHeader,{title:`Limits`},e.data&&summaryOf$5(e.data.limits)),
k(`section`,{class:`sheet`},
k(Loaded,{reading:e,what:`limits`},({limits:e,left_out:t})=>k($,null,
k(Table,{caption:`Limits`,columns:columnsFor$2(e,n),rows:e,keyOf:e=>`${e.partition} ${e.name}`,empty:`No limits. A limit that steps name has no effect until you add it, or until the API that they call answers “too many requests”.`}),toNumber(t)>0&&k(`p`,{class:`more`},plural(toNumber(t),`more limit`),` with fewer waiting steps`)))),permits(`admin`)&&k(`p`,{class:`more`},
k(Button,{onClick:()=>n(`new`)},`Add limit…`)),
k(OnClose.Provider,{value:()=>n(void 0)},t&&k(LimitDialog,{limit:t===`new`?void 0:t})))}
function isClosed({closed_until:e}){
return e!==null&&Date.parse(e)>Date.now()}
function summaryOf$5(e){
let t=sum(e.map(e=>toNumber(e.waiting))),
n=e.filter(isClosed).map(e=>e.name),
r=t?`${plural(t,`step`)} waiting`:`No steps waiting`;
return n.length?`${r} · ${listOf(n)} closed`:r}
function columnsFor$2(e,t){
return[
{name:`Status`,cell:e=>k(LimitStatus,{limit:e})},
{name:`Limit`,cell:e=>e.name},...partitionColumn(e),
{name:`Rate`,cell:rateOf},
{name:`Waiting`,kind:`number`,cell:({waiting:e,oldest_wait:t})=>`${formatNumber(e)}${t?` for ${formatApiDuration(t)}`:``}`},numberColumn(`In use`,e=>e.held,`number wide`),
{name:`Next slot`,kind:`number`,cell:({next_admission:e})=>e?k(Until,{at:e}):`when a step ends`},...editColumn(t)]}
function editColumn(e){
return permits(`admin`)?[
{name:`Edit`,kind:`action`,cell:t=>k(Button,{class:`quiet`,onClick:()=>e(t),"aria-label":`Edit ${t.name}`},`Edit…`)}]:[]}
function rateOf({rate:e,burst:t,concurrency:n,family:r,for_each_key:i}){
let a=[e,e&&t&&`burst ${t}`,n&&`${n} at a time`].filter(Boolean).join(`, `)||`unlimited`;
return i?`${a} · for each key`:r?`${a} · from ${r}`:a}
function LimitStatus({limit:e}){
if(isClosed(e))return k(Badge,{icon:`pause`,tone:`error`,label:`Closed`});
let{reopening_percent:t}=e;
return t<100?k(Badge,{icon:`hourglass`,tone:`active`,label:`Reopening, ${t}%`}):k(Badge,{label:`Open`})}
function LimitDialog({limit:e}){
return k(Dialog,{title:e?`Edit limit ${e.name}`:`Add limit`,action:`Save`,onSubmit:t=>{
let n=e=>textOf(t,e)?Number(textOf(t,e)):null,
r=e?.name??textOf(t,`name`),
i=textOf(t,`rate`)||null,
a=n(`concurrency`),
o=e&&!i&&!a;
return perform(`save limit ${r}`,()=>o?change(`delete`,`/limits/{name}`,{name:r}):change(`put`,`/limits/{name}`,{name:r},{rate:i,burst:n(`burst`),concurrency:a}),()=>`${o?`Removed`:`Saved`} limit ${r}.`).finally(refreshReads)}},!e&&k(TextField,{name:`name`,label:`Name`,required:!0,hint:`The name that steps use. With stripe:*, each key such as stripe:acct_42 gets a limit of its own.`}),
k(TextField,{name:`rate`,label:`Rate`,defaultValue:e?.rate??``,hint:`For example 10/s or 600/m. Empty: unlimited.`}),
k(TextField,{name:`burst`,label:`Burst`,defaultValue:e?.burst??``,type:`number`,min:1,hint:`Steps that can start at once after an idle period.`}),
k(TextField,{name:`concurrency`,label:`Concurrency`,defaultValue:e?.concurrency??``,type:`number`,min:1,hint:`Steps that can run at the same time. Empty: unlimited.${e?` Clear both fields to remove the limit.`:``}`}))}
// src/pages/not-found.tsx
function NotFoundPage(){
return k(PageHeader,{title:`Page not found`},`There is nothing at this address. Go to the `,
k(`a`,{href:href(`/`)},`overview`),`.`)}
// src/lib/ended-runs.ts
var EndedRunsCounter=class{
seconds;
bySecond=new Map;
constructor(e){
this.seconds=e}
add(e,t){
let n=Math.floor(e/1e3),
r=this.bySecond.get(n)??{completed:0,other:0};
r[t]+=1,this.bySecond.set(n,r);
for(let e of this.bySecond.keys())e<n-this.seconds&&this.bySecond.delete(e)}
until(e){
let t=Math.floor(e/1e3)-this.seconds+1,
n={completed:0,other:0};
return Array.from({length:this.seconds},(e,r)=>this.bySecond.get(t+r)??n)}},
SECONDS=60,
[HEIGHT,LINE]=[64,50],
PAST_RUNS=200,
openedAt=Date.now(),
counter=new EndedRunsCounter(SECONDS);
function countIfEnded(e,t){
isEnded(e)&&counter.add(t,e===`completed`?e:`other`)}
onEvent(({type:e,status:t,at:n=``})=>{
let r=Date.parse(n);
e===`run.status`&&r>=openedAt&&countIfEnded(t,r)});
var hasPast=!1;
async function readPast(){
if(hasPast)return;
hasPast=!0;
let{runs:e}=await read(`/runs`,{page_size:PAST_RUNS,fields:`status,ended`});
for(let{status:t,ended:n}of e){
let e=Date.parse(n??``);
e<openedAt&&countIfEnded(t,e)}
now.value=Date.now()}
function EndedRunsChart(){
A(()=>{
readPast().catch(()=>{})},[]);
let e=counter.until(now.value),
t=e.map(e=>e.completed),
n=e.map(e=>e.other),
r=Math.max(4,...t,...n),
i=sum(n);
return k(Section,{title:`Completed in the last minute`},
k(`figure`,{class:`chart`},
k(`svg`,{viewBox:`0 0 240 ${HEIGHT}`,preserveAspectRatio:`none`,"aria-hidden":`true`},
k(`path`,{class:`chart-line`,d:`M0 ${LINE}h240`}),
k(`path`,{class:`chart-completed`,d:bars(t,(2-LINE)/r)}),
k(`path`,{class:`chart-other`,d:bars(n,(HEIGHT-LINE)/r)})),
k(`figcaption`,null,
k(`strong`,null,plural(sum(t),`run`),` completed`),i>0&&`, ${formatNumber(i)} failed or cancelled`)))}
function bars(e,t){
return e.map((e,n)=>e?`M${n*4+2} ${LINE}v${(e*t).toFixed(1)}`:``).join(``)}
// src/lib/schedules.ts
function scheduleHref(e){
return href(pathWith(`/schedules/{name}`,{name:e}))}
function scheduleOf(e){
return e.match(/^(.+)\/\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d{3})?[-+]\d\d:\d\d$/)?.[1]??null}
function timesOf({cron:e,zone:t,every:n,from:r}){
return`${e??`every ${n}`}${r?` from ${r}`:``}${t?` in ${t}`:``}`}
var OVERDUE_MS=9e5;
function isOverdue({overdue_since:e},t){
return!!e&&t-Date.parse(e)>OVERDUE_MS}
function timingFrom(e,t){
return/@|^[^a-z]+ [^a-z ]/i.test(e)?{cron:e,zone:t}:{every:e}}
var OVERLAP_LABELS={skip:`Start no run`,queue:`Start one run after it`,allow:`Start a run at the same time`,cancel:`Cancel it, and then start a run`},
REASONS={overlapped:`An earlier run was open.`,missed:`The time had passed too long ago.`,superseded:`A newer time was due as well.`,paused:`The schedule was paused.`,refused:`Another run has its ID.`},
RUNS_SHOWN=6,
SCHEDULES_INTERVAL_MS=15e3;
function OverviewPage(){
let e=useOverview();
return k($,null,
k(PageHeader,{title:`Overview`},e.data&&k(Summary,{overview:e.data})),
k(Loaded,{reading:e,what:`the overview`},e=>k($,null,
k(OpenRuns,{overview:e}),
k(`div`,{class:`columns`},
k(`div`,null,
k(NeedsAttention,{overview:e}),
k(RunsSection,{title:`Newest runs`,query:{page_size:RUNS_SHOWN},link:k(`a`,{href:href(`/runs`)},`All runs`),empty:`No runs yet.`}),
k(RunsSection,{title:`Recent failures`,query:{status:`failed`,page_size:RUNS_SHOWN},link:k(`a`,{href:href(`/errors`)},`Errors by cause`),empty:`No failed runs.`})),
k(`div`,null,
k(EndedRunsChart,null),
k(Nodes,null),
k(Workflows,{overview:e}))))))}
function useFailureItems({failing_workflows:e}){
return[...(useRead(useCluster().cluster.data?.groups.length===1?`/schedules`:null,{},{everyMs:SCHEDULES_INTERVAL_MS}).data?.schedules.filter(e=>isOverdue(e,Date.now()))??[]).map(({name:e,blocking_run:t,overdue_since:n})=>k(AttentionItem,{key:`schedule ${e}`,badge:{icon:`alert`,label:`overdue`},name:k(`a`,{href:scheduleHref(e)},e),detail:k($,null,`This schedule starts no runs`,t&&k($,null,` `,`while `,
k(RunLink,{id:t}),` is open`))},n&&k(Ago,{at:n}))),...Object.entries(e).map(([e,t])=>k(AttentionItem,{key:`workflow ${e}`,badge:{icon:`alert`,label:`failing`},name:k(`a`,{href:runsHref({workflow:e})},e),detail:`Its last ${plural(t,`run`)} have failed`}))]}
function Summary({overview:e}){
let{summary:t,isKnown:n}=useAttention(),
r=useFailureItems(e).length>0,
i=sum(OPEN_STATUSES.map(t=>toNumber(e.open_runs[t])));
return k($,null,i?plural(i,`open run`):`No open runs`,`.`,` `,t?k($,null,
k(`a`,{href:href(`/waits`)},t),`.`):n&&!r&&`Nothing needs attention.`)}
function NeedsAttention({overview:e}){
let t=useStuckRuns().data??[],
n=useApprovals().data?.waits??[],
r=e.workflows.filter(e=>e.stranded),
i=useFailureItems(e),
a=!i.length&&!t.length&&!n.length&&!r.length;
return k(Section,{title:`Needs attention`,aside:!a&&k(`a`,{href:href(`/waits`)},`Review all`)},a&&k(Empty,null,`Nothing needs attention. Stuck runs, pending approvals and workflow versions without a worker appear here.`),
k(`ul`,{class:`items`},i,r.map(e=>k(AttentionItem,{key:`${e.name}@${e.version}`,badge:{icon:`alert`,label:`no worker`},name:k(VersionLink,{version:e}),detail:`${plural(e.open_runs,`open run`)}, but no worker for this version on queue ${e.queue}`})),t.slice(0,RUNS_SHOWN).map(e=>k(StuckRun,{key:e.id,run:e})),n.slice(0,RUNS_SHOWN).map(({run_id:e,signal:t,ask:n,since:r})=>k(AttentionItem,{key:`${e} ${t}`,badge:{icon:`hourglass`,label:`approval`},name:k(RunLink,{id:e}),detail:n},
k(Ago,{at:r})))))}
function OpenRuns({overview:{open_runs:e}}){
return k(`ul`,{class:`counts`,"aria-label":`Open runs by status`},OPEN_STATUSES.map(t=>{
let{label:n,icon:r,tone:i}=statusStyle(t),
a=toNumber(e[t]);
return k(`li`,{key:t,class:a?`tone-${i}`:`none`},
k(`a`,{href:runsHref({status:t})},
k(`strong`,null,formatNumber(a)),` `,
k(Icon,{name:r}),` `,n))}))}
function Nodes(){
let{cluster:e,nodes:t}=useCluster();
return k(Section,{title:`Cluster`,aside:k(`a`,{href:href(`/cluster`)},`Details`)},
k(`ul`,{class:`lines`},t.data?.nodes.map(t=>k(`li`,{key:t.node},
k(`span`,null,
k(`strong`,null,`n`,t.node),` `,
k(NodeStatus,{node:t})),
k(`span`,{class:`faint`},
k(OrUnknown,null,replicationLag(t,e.data?.groups??[])))))))}
function Workflows({overview:e}){
let t=e.workflows.filter(e=>e.current||toNumber(e.open_runs)>0);
return t.length?k(Section,{title:`Workflows`,aside:k(`a`,{href:href(`/workflows`)},`Versions`)},
k(`ul`,{class:`lines`},t.map(e=>k(`li`,{key:`${e.name}@${e.version}`},
k(VersionLink,{version:e}),
k(`span`,{class:`faint`},plural(e.open_runs,`open run`),!e.served&&`, no worker`))))):null}
function VersionLink({version:{name:e,version:t}}){
return k(`a`,{"data-row":!0,href:runsHref({workflow:e,version:t})},e,`@v`,t)}
// src/api/use-journal.ts
var ROWS_MAX=5e3,
GATHER_MS$1=120,
RETRY_MS=500;
function useJournal(e,t){
let[n,r]=d({rows:void 0,isCut:!1,events:[]}),
i=T(new Map);
return A(()=>(watchedRun.value=e,()=>{
watchedRun.value=null}),[e]),A(()=>{
let n=new AbortController,
a=[],
o,
s=!1,
c=!1,
l=async()=>{
o=void 0,[s,c]=[!0,!1];
try{
a=await withNewRows(a,e,t,n.signal)}catch(e){
if(n.signal.aborted)return;
isTemporary(e)&&setTimeout(u,RETRY_MS)}
s=!1,r({rows:a,isCut:a.length>=ROWS_MAX,events:[...i.current.values()]}),c&&u()},
u=()=>{
c=!0,s||(o??=setTimeout(l,GATHER_MS$1))},
f=onEvent(t=>{
let n=t.type===`leader.changed`||t.run_id===e;
n&&i.current.set(t.id,t),(n||t.type===`reset`)&&u()});
return l(),()=>{
n.abort(),clearTimeout(o),f()}},[e,t]),n}
async function withNewRows(e,t,n,r){
let i=e,
a=(e.at(-1)?.seq??-1)+1;
for(;a!==null&&i.length<ROWS_MAX;){
let e=await read(`/runs/{id}/journal`,{id:t,from:a,payloads:n},r);
i=sinceFold([...i,...e.rows]),a=e.next}
return i}
// src/components/copy-button.tsx
var COPIED_FOR_MS=1500;
function CopyButton({text:e,what:t,isShort:n=!1}){
let[r,i]=d(!1);
return useTimeout(r,COPIED_FOR_MS,()=>i(!1)),k(Button,{class:`quiet copy`,onClick:async()=>{
await copy(e),i(!0)}},
k(`span`,{"aria-live":`polite`},r?`Copied`:`Copy`),
k(`span`,{class:n?`hidden`:``},` `,t))}
async function copy(e){
if(navigator.clipboard)return navigator.clipboard.writeText(e);
let t=document.createElement(`textarea`);
t.value=e,document.body.append(t),t.select(),document.execCommand(`copy`),t.remove()}
// src/components/detail.tsx
function DetailPage({id:e,title:t=e,name:n=e,reading:r,list:i,children:a,...o}){
let{data:s,error:c}=r;
return c instanceof ApiError&&!c.isRetryable&&!(o.isKept&&s)?k(PageHeader,{name:n,title:e},c.message,`. `,o.alternative):k($,null,
k(`p`,{class:`path`},
k(`a`,{href:href(i.path)},i.name),` /`),
k(PageHeader,{name:n,title:t},o.summary),
k(Loaded,{reading:r,what:e},a))}
function DetailHead({facts:e,actions:t}){
return k(`div`,{class:`run-head`},
k(`div`,{class:`run-facts`},e),permits(`operator`)&&k(`div`,{class:`actions`,role:`group`,"aria-label":`Actions`},t))}
function CommonFacts({of:e}){
return k($,null,e.serial_key&&k(`span`,null,`serial key `,e.serial_key),e.priority!==0&&k(`span`,null,`priority `,e.priority),Object.entries(e.attributes).map(([e,t])=>k(`a`,{key:e,class:`filter`,href:runsHref({attribute:attributeFilter(e,t)})},e,` `,
k(`strong`,null,String(t)))))}
// src/api/decoder.ts
var GATHER_MS=20,
TOGETHER_MAX=100,
TIMEOUT_MS=1e4,
waiting=[];
function decode(e,t){
return new Promise((n,r)=>{
waiting.push({encoded:t,resolve:n,reject:r})===1&&setTimeout(()=>sendAll(e),GATHER_MS)})}
async function sendAll(e){
let t=waiting;
waiting=[];
for(let n=0;n<t.length;n+=TOGETHER_MAX){
let r=t.slice(n,n+TOGETHER_MAX);
try{
let t=await send(e,r.map(({encoded:e})=>e));
r.forEach(({resolve:e},n)=>{
e(t[n])})}catch(e){
for(let{reject:t}of r)t(e)}}}
async function send(e,t){
let n=await fetch(e,{method:`POST`,headers:{"content-type":`application/json`},body:JSON.stringify({payloads:t}),signal:AbortSignal.timeout(TIMEOUT_MS)});
if(!n.ok)throw Error(`the decoder answered with HTTP ${n.status}`);
let r=parse(await n.text()).payloads;
if(!Array.isArray(r)||r.length!==t.length)throw Error(`the decoder returned no list of ${t.length} payloads`);
return r}
// src/lib/encoded.ts
function base64Of(e){
let t=e?.$base64;
return typeof t==`string`?t:null}
function sizeOf(e){
let t=base64Of(e);
return t===null?null:Math.floor(t.replace(/=+$/,``).length*3/4)}
function encodedPart(e){
try{
let t=atob(base64Of(e)??``);
return t.startsWith(`\0`)?btoa(t.slice(1)):null}catch{
return null}}
// src/components/payload.tsx
var ENTRIES_MAX=100,
CHARACTERS_MAX$1=2e3,
LINE_MAX=90,
OPEN_DEPTH=2;
function Payload({value:e,what:t}){
let n=useDecoded(e);
return k(`div`,{class:`payload`},
k(CopyButton,{text:stringify(n,2),what:t,isShort:!0}),
k(Value,{value:n,depth:0}))}
function useDecoded(e){
let{decoder:t}=sessionState.value,
n=t&&encodedPart(e),
[r,i]=d();
return A(()=>{
if(!t||!n)return;
let e=e=>i({encoded:n,value:e});
decode(t,n).then(e,t=>e(`cannot be decoded: ${t.message}`))},[t,n]),n&&r?.encoded===n?r.value:e}
function Value({value:e,depth:t}){
if(typeof e==`string`)return k(Text,{value:e});
if(typeof e!=`object`||!e||e instanceof JsonText)return k($,null,String(e));
let n=sizeOf(e);
return n===null?stringify(e).length<=LINE_MAX?k($,null,stringify(e,1).replace(/\n\s*/g,` `)):k(Tree,{value:e,depth:t}):k($,null,plural(n,`byte`),`, encoded`)}
function Tree({value:e,depth:t}){
let[n,r]=d(ENTRIES_MAX),
i=Object.entries(e);
return k(`details`,{class:`json-tree`,open:t<OPEN_DEPTH},
k(`summary`,null,plural(i.length,Array.isArray(e)?`item`:`field`)),
k(`ul`,null,i.slice(0,n).map(([e,n])=>k(`li`,{key:e},
k(`span`,{class:`json-name`},e),` `,
k(Value,{value:n,depth:t+1})))),i.length>n&&k(Button,{class:`quiet`,onClick:()=>r(n*4)},plural(i.length-n,`more`,`more`)))}
function Text({value:e}){
let[t,n]=d(e.length<=CHARACTERS_MAX$1);
return k($,null,JSON.stringify(t?e:e.slice(0,CHARACTERS_MAX$1)),!t&&k(Button,{class:`quiet`,onClick:()=>n(!0)},plural(e.length-CHARACTERS_MAX$1,`more character`)))}
// src/run/journal.tsx
function JournalSection({rows:e,context:t,isCut:n,hasPayloads:r,onTogglePayloads:i}){
return k(Section,{title:`Journal`,aside:k(Checkbox,{label:`Show payloads`,isChecked:r,onToggle:i})},e.length===0?k(Empty,null,`No events yet.`):k(Table,{kind:`journal`,caption:`Journal`,columns:columnsFor$1(e,t,r),rows:e,keyOf:e=>e.seq}),n&&k(Empty,null,`Showing the first `,formatNumber(e.length),` rows. For all of them, use`,` `,
k(`code`,null,`holdfast run export`),`.`))}
function columnsFor$1(e,t,n){
let r=e=>e&&new Date(e.at).toDateString(),
i=r(e[0])!==r(e.at(-1));
return[
{name:`Row`,kind:`number faint`,cell:e=>e.seq},
{name:`Time`,kind:`faint`,cell:({at:e,position:t})=>k(`time`,{class:`code`,dateTime:e,title:`${formatMoment(e)}, log position ${t}`},formatTime(e,i))},
{name:`Event`,kind:`long`,cell:e=>k(Lines,{lines:journalLines(e,t),hasPayloads:n})}]}
function Lines({lines:e,hasPayloads:t}){
return k(`ul`,{class:`journal-lines`},e.map(({icon:e,tone:n,text:r,detail:i,payload:a},o)=>k(`li`,{key:o},
k(`span`,{class:`tone-${n}`},
k(Icon,{name:e})),` `,r,` `,i&&k(`span`,{class:`faint`},`· `,i),t&&a!==void 0&&k(Payload,{value:a,what:`payload of ${r}`}))))}
// src/run/payloads.tsx
var LARGE_BYTES=262144;
function Payloads({run:e}){
let{id:t,status:n,open:r}=e,
i=useRead(`/runs/{id}/views`,{id:t},{on:isAbout(t)}).data?.views??[];
return k(Section,{title:`Data`},
k(`dl`,{class:`data`},
k(RunEntry,{run:e,name:`Input`,part:`input`,bytes:e.input_bytes}),i.map(e=>k(Entry,{key:e.name,name:`View ${e.name}`,value:e.value})),r.filter(e=>e.saved_bytes>0).map(e=>k(Entry,{key:e.entry,name:`Saved by ${e.name}`,value:e.saved})),n===`completed`&&k(RunEntry,{run:e,name:`Output`,part:`output`,bytes:e.output_bytes})))}
function RunEntry({run:e,name:t,part:n,bytes:r}){
let[i,a]=d(!1),
o=n===`input`,
s={id:e.id,input:o,without_output:o},
c=useRead(i?`/runs/{id}`:null,s);
return r<=LARGE_BYTES?k(Entry,{name:t,value:e[n]}):k(`div`,null,
k(`dt`,null,t),
k(`dd`,null,i?k(Loaded,{reading:c,what:`the ${n}`},e=>k(Payload,{value:e[n],what:t})):k($,null,plural(r,`byte`),` `,
k(Button,{class:`quiet`,onClick:()=>a(!0)},`Show`))))}
function Entry({name:e,value:t}){
return k(`div`,null,
k(`dt`,null,e),
k(`dd`,null,
k(Payload,{value:t,what:e})))}
// src/run/pending.tsx
function Pending({run:e}){
let{open:t,crashes:n,signals_buffered:r,workflow:i,version:a}=e,
o=t.filter(e=>e.state===`scheduled`),
s=useRead(o.length?`/workers`:null,{},{on:isWorkerChange}).data?.workers,
c=(useOverview().data?.workflows??[]).find(e=>e.name===i&&e.version===a)?.queue??``,
l=[...t.map(e=>openStepText(e,now.value)),...s?o.map(e=>missingStepText(e,e.queue??c,s)):[],n>0&&`${plural(n,`worker`)} crashed while running it`,r>0&&plural(r,`unread signal`)].filter(Boolean);
return l.length<2?null:k(Section,{title:`Pending`},
k(`ul`,{class:`lines pending`},l.map((e,t)=>k(`li`,{key:t},e))))}
// src/lib/time-axis.ts
var CUT_FACTOR=1.5,
CUT_WIDTH=.12,
CUTS_MAX=4;
function timeAxis(e){
let t=[...new Set(e)].sort((e,t)=>e-t),
n=t.slice(1).map((e,n)=>({from:t[n],to:e}));
if(!n.length)return[];
let r=cutGaps(n),
i=totalMs(n.filter(e=>!r.has(e))),
a=1-r.size*CUT_WIDTH,
o=[],
s=0;
for(let e of n){
let t=r.has(e),
n=t?CUT_WIDTH:(e.to-e.from)/i*a,
c=o.at(-1);
c&&!c.isCut&&!t?(c.to=e.to,c.width+=n):o.push({...e,left:s,width:n,isCut:t}),s+=n}
return o}
function totalMs(e){
return e.reduce((e,t)=>e+t.to-t.from,0)}
function cutGaps(e){
let t=new Set,
n=totalMs(e);
for(let r of[...e].sort((e,t)=>totalMs([t])-totalMs([e]))){
let e=n-totalMs([r]);
if(e<=0||totalMs([r])<CUT_FACTOR*e||t.size===CUTS_MAX)break;
t.add(r),n=e}
return t}
function positionOf(e,t){
let n=e.findLast(e=>e.from<=t)??e[0];
if(!n)return 0;
let r=(t-n.from)/(n.to-n.from);
return n.left+n.width*Math.min(1,Math.max(0,r))}
var ROUND=[1,2,5,10,20,50,100,200,500],
MINUTES=[1,5,15,60,360,1440,10080],
INTERVALS_MS=[...ROUND,...ROUND.map(e=>e*1e3),...MINUTES.map(e=>e*6e4)].sort((e,t)=>e-t);
function ticksOf(e,t){
let n=e[0]?.from??0,
r=e.filter(e=>!e.isCut).sort((e,t)=>t.width-e.width)[0];
if(!r)return[];
let i=INTERVALS_MS.find(e=>(r.to-r.from)/e<=t*r.width);
if(!i)return[];
let a=[],
o=Math.ceil((r.from-n)/i)*i;
for(let e=o;n+e<=r.to;e+=i)a.push({moment:n+e,elapsedMs:e});
return a}
function labelRows(e){
let t=[];
return e.map(({left:e,width:n})=>{
let r=t.findIndex(t=>t<=e),
i=r<0?t.length:r;
return t[i]=e+n,i})}
// src/lib/timeline.ts
var FORGOTTEN=`forgotten`,
OVER=`over`;
function periodLabel(e){
return e===`forgotten`?`attempt details no longer available`:stateLabel(e)}
function lanesOf(e,t,n){
let r=n.ended?Date.parse(n.ended):null,
i=attemptsByEntry(t.filter(({at:e=``})=>e>=n.started)),
a=new Map(n.open.map(e=>[e.entry,e])),
o=new Map,
s=new Map;
for(let t of e){
let e=Date.parse(t.at);
addItems(o,t.items);
for(let n of t.outcomes)endLane(o.get(n.entry),n,e);
for(let n of t.intents){
let t=laneOf(n,e);
t&&o.set(n.entry,t),n.kind===`step`&&s.set(n.entry,n.undo),n.kind===`withdraw`&&withdraw(o,n.operations,e),n.kind===`undo_to`&&withdraw(o,stepsSince(n.mark,o),e)}}
let c=[];
for(let e of o.values()){
let t=a.get(e.entry);
if(e.to??=r,e.attempts=Math.max(e.attempts,t?.attempt??0),e.error??=t?.last_error??null,e.hasSavedValue=(t?.saved_bytes??0)>0,t?.items&&(e.items=t.items),e.kind!==`step`)continue;
let n=i.get(e.entry)??[],
o=t=>t.step===s.get(e.entry);
e.periods=periodsOf(e,n.filter(e=>!o(e)),t?.state);
let l=undoLane(e.entry,n.filter(o));
l&&c.push(l)}
let l=turnLane(e,t,n);
return[...l?[l]:[],...o.values(),...c.sort((e,t)=>e.from-t.from)]}
function turnLane(e,t,n){
let r=t.filter(({type:e,at:t=``})=>e===`run.status`&&t>=n.started),
[i]=r,
a=Date.parse(n.started);
if(!n.serial_key||i?.status!==`waiting`||Date.parse(i.at??``)!==a)return null;
let o=r.find(({status:e})=>e===`ready`)?.at??e[0]?.at??n.ended,
s=o?Date.parse(o):null,
c=s!==null&&o!==n.ended?`done`:null;
return newLane({entry:-1,name:`turn (${n.serial_key})`,kind:`wait`,from:a,to:s,outcome:c})}
function attemptsByEntry(e){
let t=new Map;
for(let n of e)n.type===`step.attempt`&&n.entry!==void 0&&t.set(n.entry,[...t.get(n.entry)??[],n]);
return t}
function addItems(e,t){
let n=t&&e.get(t.entry)?.items;
if(!n)return;
let{done:r,failed:i}=endedItems(t);
n.done+=r,n.failed+=i}
function newLane(e){
let{kind:t,from:n,to:r=null}=e;
return{to:r,periods:[
{state:t,attempt:0,from:n,to:r}],outcome:null,attempts:0,error:null,items:null,hasSavedValue:!1,isDetached:!1,isRefused:!1,...e}}
function laneOf(e,t){
let{kind:n,entry:r}=e;
if(n!==`step`&&n!==`map`&&n!==`child`&&n!==`timer`&&n!==`wait`)return null;
let i=n===`map`?{all:e.items,done:0,failed:0}:null,
a=n===`child`&&e.detached;
return newLane({entry:r,name:intentName(e),kind:n,from:t,items:i,isDetached:a})}
var OUTCOMES={completed:`done`,failed:`failed`,cancelled:`cancelled`,terminated:`cancelled`,timed_out:`timed_out`};
function laneOfRun({id:e,status:t,started:n,ended:r}){
let[i,a]=[Date.parse(n),r?Date.parse(r):null];
return newLane({entry:0,name:e,kind:`child`,from:i,to:a,outcome:OUTCOMES[t]??null})}
function endLane(e,t,n){
if(e){
e.to=n,e.outcome=t.kind;
for(let t of e.periods)t.to=n;
t.kind===`failed`&&(e.attempts=t.attempts,e.isRefused=e.kind===`child`&&t.attempts===0,e.error=`${t.code}: ${t.message}`)}}
function stepsSince(e,t){
return[...t.values()].filter(({kind:e})=>e===`step`||e===`map`).map(({entry:e})=>e).filter(t=>t>=e)}
function withdraw(e,t,n){
for(let r of t){
let t=e.get(r);
t&&!t.outcome&&endLane(t,{entry:r,kind:`cancelled`,code:``,message:``},n)}}
function periodsOf(e,t,n=FORGOTTEN){
let r=t.map(({state:e=OVER,attempt:t=0,at:n=``})=>({state:e,attempt:t,from:Date.parse(n)})).sort((e,t)=>e.from-t.from),
[i]=r;
if(!i)return[
{state:n,attempt:e.attempts,from:e.from,to:e.to}];
e.attempts=Math.max(e.attempts,...r.map(e=>e.attempt));
let a=r.map((t,n)=>({...t,to:r[n+1]?.from??e.to})).filter(e=>e.state!==OVER);
return i.from>e.from&&a.unshift({state:FORGOTTEN,attempt:0,from:e.from,to:i.from}),a}
function undoLane(e,t){
let[n,r]=[t[0],t.at(-1)];
if(!n?.at||!r?.at||!n.step)return null;
let i=r.state===OVER,
a=newLane({entry:e,name:n.step,kind:`undo`,from:Date.parse(n.at),to:i?Date.parse(r.at):null,outcome:i?`done`:null});
return a.periods=periodsOf(a,t),a}
function markersOf(e,t,n,r){
let i=n.generation===1&&scheduleOf(n.id),
a=i?[
{at:Date.parse(n.started),kind:`note`,text:`Started by schedule ${i}`}]:[],
o=t.flatMap(({type:e,at:t=``,leader:r})=>{
let i=t>=n.started&&(!n.ended||t<=n.ended);
return e!==`leader.changed`||!i?[]:[
{at:Date.parse(t),kind:`leader`,text:`n${r} is leader`}]}),
s=e.flatMap(e=>{
let t=Date.parse(e.at);
if(e.cancel!==null)return[
{at:t,kind:`cancel`,text:`Cancellation requested`}];
if(e.intents.some(({kind:e})=>e===`fold`))return[
{at:t,kind:`note`,text:`Journal folded`}];
let n=e.intents.flatMap(e=>changeText(e)??[]),
i=e.intents.some(({kind:e})=>e===`undo_to`)?[`Undoing steps`]:[];
return[...n,...i,...e.note?[noteText(e,r)]:[]].map(e=>({at:t,kind:`note`,text:e}))});
return[...a,...o,...s].sort((e,t)=>e.at-t.at)}
// src/run/timeline.tsx
var TICKS_MAX=6,
CHILDREN_WITH_TREE_MAX=10,
LEVELS_MAX=3,
[CHARACTER_WIDTH,PADDING_WIDTH,CHARACTERS_MAX]=[.009,.02,50];
function Timeline({run:e,rows:t,events:n,context:r}){
let[i,a]=d(!1),
o=lanesOf(t,n,e),
s=markersOf(t,n,e,r),
c=i?TableView:Chart;
return k(Section,{title:`Timeline`,aside:k(Checkbox,{label:`Table view`,isChecked:i,onToggle:a})},
k(c,{lanes:o,markers:s,run:e}))}
function Chart({lanes:e,markers:t,run:n}){
let r=Date.parse(n.started),
i=n.ended?Date.parse(n.ended):Math.max(now.value,r+1),
a=timeAxis([r,i,...[...e.flatMap(e=>[e.from,e.to??i,...e.periods.map(e=>e.from)]),...t.map(e=>e.at)].filter(e=>e<i)]),
o=e.slice(-40),
s=t.map(({at:e,text:t})=>{
let n=positionOf(a,e),
r=Math.min(t.length,CHARACTERS_MAX)*CHARACTER_WIDTH+PADDING_WIDTH,
i=n+r>1;
return{position:n,isLeft:i,left:i?n-r:n,width:r}}),
c=labelRows(s),
l=o.filter(e=>e.kind===`child`).length<=CHILDREN_WITH_TREE_MAX;
return k(`div`,{class:`timeline`,role:`img`,"aria-label":`Timeline of the run. Choose “Table view” to read it.`},e.length>o.length&&k(`p`,{class:`faint`},`Showing the last `,o.length,` of `,e.length,` lines.`),
k(`div`,{class:`lanes`,style:{"--rows":Math.max(-1,...c)+1}},ticksOf(a,TICKS_MAX).map(({moment:e,elapsedMs:t})=>k(`span`,{key:t,class:`tick`,style:{left:percent(positionOf(a,e))}},t===0?`0`:formatDuration(t))),a.filter(e=>e.isCut).map(({from:e,to:t,left:n,width:r})=>k(`span`,{key:e,class:`cut`,style:{left:percent(n),width:percent(r)}},
k(`span`,null,formatDuration(t-e)))),t.map(({at:e,kind:t,text:n},r)=>k(`span`,{key:`${e}${n}`,class:`marker ${t} ${s[r]?.isLeft?`left`:``}`,style:{left:percent(s[r]?.position??0),"--row":c[r]}},
k(`span`,{class:`marker-text`,title:n},n))),o.map(e=>k(LaneTree,{key:`${e.entry}${e.kind}`,lane:e,axis:a,end:i,depth:0,levels:l?LEVELS_MAX:0}))),
k(Legend,{lanes:o}))}
function Legend({lanes:e}){
let t=new Set(e.flatMap(e=>e.periods.map(e=>e.state)));
return k(`ul`,{class:`legend`},[...t].map(e=>k(`li`,{key:e},
k(`span`,{class:`sample`},
k(`span`,{class:`period ${e}`})),periodLabel(e))))}
function percent(e){
return`${(e*100).toFixed(2)}%`}
function LaneTree({lane:e,depth:t,levels:n,...r}){
let i=e.kind===`child`&&!e.isRefused&&n>0,
a={parent:e.name,page_size:CHILDREN_WITH_TREE_MAX},
{data:o}=useRead(i?`/runs`:null,a,RUN_DETAILS),
s=[...o?.runs??[]].reverse().map(laneOfRun);
return k($,null,
k(LaneRow,{lane:e,depth:t,...r}),s.map(e=>k(LaneTree,{key:e.name,lane:e,depth:t+1,levels:n-1,...r})))}
function LaneRow({lane:e,axis:t,end:n,depth:r}){
let{kind:i,name:a,periods:o,attempts:s,to:c,items:l}=e,
{label:u,icon:f,tone:p}=statusOf(e),
m=e=>positionOf(t,e??n);
return k(`div`,{class:`lane lane-${i}`,style:{"--depth":r}},
k(`span`,{class:`lane-name`},a),
k(`span`,{class:`lane-line`},o.map(t=>{
let r=m(t.from);
return k(`span`,{key:t.from,class:`period ${t.state}`,style:{left:percent(r),width:percent(m(t.to)-r),"--progress":l&&percent((l.done+l.failed)/Math.max(l.all,1))},title:joined([periodText(t,n),l&&itemsText(l),remarkOn(e)])},t.state===`leased`&&s>1&&k(`b`,null,t.attempt))}),
k(`span`,{class:`pin tone-${p}`,style:{left:percent(m(c))},title:u},
k(Icon,{name:f}))))}
function periodText({state:e,attempt:t,from:n,to:r},i){
return`${t>0&&e===`leased`?`attempt ${t} `:``}${periodLabel(e)}: ${formatDuration((r??i)-n)}`}
function remarkOn({hasSavedValue:e}){
return e&&`value saved for the next attempt`}
function statusOf({outcome:e,to:t,periods:n,isDetached:r}){
if(e===`done`||e===`fired`)return{label:r?`started`:`completed`,icon:`check`,tone:`success`};
if(e===`failed`)return{label:`failed`,icon:`cross`,tone:`error`};
if(t!==null)return{label:e?.replace(`_`,` `)??`ended with the run`,icon:`cross`,tone:`neutral`};
let i=n.at(-1)?.state??`scheduled`,
a=periodLabel(i);
return i===`leased`?{label:a,icon:`play`,tone:`active`}:i===`held`?{label:a,icon:`pause`,tone:`attention`}:{label:a,icon:`hourglass`,tone:`neutral`}}
var KIND_LABELS={step:`Step `,map:`Map `,child:`Child run `,undo:`Undo `,wait:`Wait for `,timer:``};
function eventCell({event:e,child:t}){
return t?k($,null,KIND_LABELS.child,
k(RunLink,{id:t})):e}
function TableView({lanes:e,markers:t,run:n}){
let r=Date.parse(n.started),
i=e.map(e=>{
let{from:t,to:n,kind:r,name:i,periods:a,error:o,items:s,isRefused:c}=e,
l=r===`step`||r===`undo`?a.filter(e=>e.state!==FORGOTTEN):[];
return{at:t,event:KIND_LABELS[r]+i,...r===`child`&&!c&&{child:i},status:statusOf(e).label,duration:formatDuration((n??now.value)-t),attempts:joined([...l.map(e=>periodText(e,now.value)),s&&itemsText(s),remarkOn(e),o])}}),
a=[
{name:`After`,kind:`number`,cell:e=>formatDuration(e.at-r)},
{name:`Event`,cell:eventCell},
{name:`Status`,cell:e=>e.status},
{name:`Duration`,kind:`number`,cell:e=>e.duration},
{name:`Attempts`,kind:`long faint`,cell:e=>e.attempts}],
o=[...i,...t.map(({at:e,text:t})=>({at:e,event:t}))];
return k(Table,{caption:`Timeline`,columns:a,rows:o.sort((e,t)=>e.at-t.at),keyOf:e=>`${e.at} ${e.event}`})}
// src/run/undos.tsx
function Undos({run:e,context:t}){
let{status:n,undos:r,not_undone:i}=e;
return!r.length&&!i.length?null:k(Section,{title:r.length?`Pending undos`:`Not undone`},r.length>0&&k($,null,
k(`p`,{class:`faint`},n===`undoing`?`Running in this order.`:`Run in this order if the run fails or is cancelled.`),
k(`ol`,{class:`undos`},r.toReversed().map(({entry:e,undo:t,step:n,state:r,attempt:i,last_error:a})=>k(`li`,{key:e},
k(`strong`,null,t),` undoes `,n,`:`,` `,
k(`span`,{class:`faint`},stateLabel(r),i>0&&`, attempt ${i}`,a&&`: ${a}`))))),i.length>0&&k($,null,
k(`p`,{class:`faint`},`The run was terminated. The effects of these steps remain:`),
k(`ul`,{class:`undos`},i.map(e=>k(`li`,{key:e},t.wording.get(e)??e)))))}
// src/run/warnings.tsx
function Warnings({run:{warnings:e}}){
return e?.length?k(Section,{title:`Warnings`},
k(`ul`,{class:`lines`},e.map(({left_out:e,reason:t})=>k(`li`,{key:e},
k(`span`,null,capitalize(e),` was left out`),
k(`span`,{class:`faint`},t))))):null}
// src/pages/run.tsx
var EXPLAIN_INTERVAL_MS=1e4,
ROWS_WITH_ANSWERS_MAX=200;
function RunPage(){
let e=useRoute().params.id?.trim()??``;
return k(RunById,{key:e,id:e})}
function RunById({id:e}){
let t=isAbout(e),
n=useRead(`/runs/{id}`,{id:e,input:!0,without_large:!0},{on:t}),
r=useRead(`/runs/{id}/explain`,{id:e},{on:t,everyMs:EXPLAIN_INTERVAL_MS});
return k(DetailPage,{id:e,title:n.data&&`${e} ${statusStyle(n.data.status).label}`,name:k(`span`,{class:`id`},e),summary:capitalize(r.data?.sentence??``),reading:n,list:{path:`/runs`,name:`Runs`},alternative:k(`a`,{href:runsHref({find:e})},`Search for similar IDs`),isKept:!0},e=>k(RunDetails,{key:e.generation,run:e}))}
function RunDetails({run:e}){
let[t,n]=d(!1),
r=e.answers.length>0&&e.journal_rows<=ROWS_WITH_ANSWERS_MAX,
{rows:i,events:a,isCut:o}=useJournal(e.id,t||r),
s=useApprovals(e.id).data?.waits??[],
c=journalContext(i??[],e);
return k($,null,
k(DetailHead,{facts:k(Facts$1,{run:e}),actions:k(Actions$1,{run:e,rows:i})}),s.length>0&&k(`h2`,{class:`hidden`},`Pending approvals`),s.map(e=>k(ApprovalCard,{key:e.signal,approval:e})),i?k($,null,
k(Timeline,{run:e,rows:i,events:a,context:c}),
k(`div`,{class:`columns even`},
k(JournalSection,{rows:i,context:c,isCut:o,hasPayloads:t,onTogglePayloads:n}),
k(`div`,null,
k(Pending,{run:e}),
k(Undos,{run:e,context:c}),
k(Warnings,{run:e}),
k(Payloads,{run:e}),
k(Answers,{run:e,rows:i}))),i.some(e=>e.intents.some(e=>e.kind===`child`))&&k(RunsSection,{title:`Child runs`,query:{parent:e.id}})):k(Loading,{what:`the journal`}))}
function Facts$1({run:e}){
let{id:t,status:n,workflow:r,version:i,started:a,ended:o,generation:s,worker:c,parent:l}=e,
u=scheduleOf(t);
return k($,null,
k(StatusBadge,{status:n}),
k(`a`,{href:runsHref({workflow:r,version:i})},versionOf(e)),
k(`span`,null,`started `,
k(Ago,{at:a})),
k(`span`,null,o?`took`:`open for`,` `,
k(Duration,{from:a,to:o})),s>1&&k(`span`,null,`generation `,s),c&&k(`span`,null,`worker `,c),l&&k(`span`,null,`child of `,
k(RunLink,{id:l})),u&&k(`span`,null,`schedule `,
k(`a`,{href:scheduleHref(u)},u)),
k(CommonFacts,{of:e}),
k(CopyButton,{text:t,what:`ID`}))}
function Answers({run:{answers:e},rows:t}){
return e.length?k(Section,{title:`Approvals`},
k(`ul`,{class:`lines`},e.map(e=>k(`li`,{key:e.signal+e.at},
k(`span`,null,answerText(e,t)),
k(`span`,{class:`faint`},e.signal,` · `,
k(Ago,{at:e.at})))))):null}
// src/components/bulk-actions.tsx
var PAGE_SIZE=500,
RUNS_MAX=1e4,
CONCURRENT_CHANGES=8,
ACTIONS={resume:{pastTense:`Resumed`,statuses:STUCK_STATUSES},retry:{pastTense:`Retried`,statuses:OPEN_STATUSES},cancel:{pastTense:`Cancelled`,statuses:OPEN_STATUSES}};
function BulkActions({filters:e}){
let[t,n]=d();
return!permits(`operator`)||statusesOf(e).every(isEnded)?null:k(`p`,{class:`more`},
k(Button,{onClick:()=>perform(`list the runs`,async()=>{
let t=await openRuns(e);
return t.length&&n(t),t.length},e=>e===RUNS_MAX?`The first ${plural(e,`open run`)} of this list`:e?`${plural(e,`open run`)} in this list`:`No open runs in this list`)},`Bulk actions…`),
k(OnClose.Provider,{value:()=>n(void 0)},t&&k(BulkDialog,{filters:e,runs:t})))}
function BulkDialog({filters:e,runs:t}){
let[n,r]=d(0),
i=e=>t.filter(t=>ACTIONS[e].statuses.includes(t.status)),
a=Object.keys(ACTIONS).filter(e=>i(e).length),
[o,s]=d(a[0]??`cancel`),
c=plural(i(o).length,`run`),
l=plural(t.length,`run`),
u=t.length===RUNS_MAX?`Applies to the first ${l}. Repeat it for the others.`:`Applies to the ${l} matched now.`;
return k(Dialog,{title:`Bulk actions`,action:`${capitalize(o)} ${c}`,dismiss:`Close`,isDangerous:!0,onSubmit:e=>{
let t=o===`retry`?{}:{reason:textOf(e,`reason`)},
n=i(o).map(e=>e.id);
return perform(`${o} ${c}`,()=>changeEach(n,e=>changeRun(e,o,t),r),e=>{
let t=`${ACTIONS[o].pastTense} ${plural(n.length-e,`run`)}`;
return e?`${t}, ${formatNumber(e)} unchanged.`:`${t}.`})}},
k(`p`,null,`Filters: `,describeFilters(e)),
k(SelectField,{label:`Action`,options:a.map(e=>[e,`${capitalize(e)}: ${formatNumber(i(e).length)} of ${formatNumber(t.length)}`]),value:o,onChoose:e=>s(e),hint:n?`${formatNumber(n)} done`:u}),o!==`retry`&&k(ReasonField,null))}
function statusesOf({status:e}){
return e===`stuck`?STUCK_STATUSES:e?[e]:OPEN_STATUSES}
async function openRuns(e){
let{find:t,...n}=e,
r=new Map;
for(let i of statusesOf(e)){
let e;
do{
let a=await read(`/runs`,{...n,status:i,page_size:PAGE_SIZE,page_token:e});
for(let e of a.runs)hasIdLike(e,t)&&r.set(e.id,e);
e=a.next_page_token??void 0}while(e&&r.size<RUNS_MAX)}
return[...r.values()].slice(0,RUNS_MAX)}
var REFUSED_BY_RUN=/^HF(2|3003|4007)/;
async function changeEach(e,t,n){
let[r,i,a]=[0,0,0];
return await Promise.all(Array.from({length:CONCURRENT_CHANGES},async()=>{
for(;r<e.length;){
let o=e[r++];
try{
await t(o)}catch(t){
if(!(t instanceof ApiError&&REFUSED_BY_RUN.test(t.code)))throw r=e.length,t;
a++}
n(++i)}})),a}
// src/components/filter-bar.tsx
function FilterBar({filters:e,overview:t}){
return k(`nav`,{class:`filters`,"aria-label":`Run status`},
k(`div`,null,
k(StatusFilter,{filters:e,status:void 0}),
k(StatusFilter,{filters:e,status:`stuck`,runs:stuckRuns(t)}),OPEN_STATUSES.map(n=>k(StatusFilter,{key:n,filters:e,status:n,runs:toNumber(t?.open_runs[n])}))),
k(`div`,null,ENDED_STATUSES.map(t=>k(StatusFilter,{key:t,filters:e,status:t})),
k(WorkflowFilter,{filters:e,overview:t})))}
function StatusFilter({filters:e,status:t,runs:n=0}){
let r=t&&t!==`stuck`?statusStyle(t):void 0;
return k(`a`,{class:`filter tone-${r?.tone??`neutral`}`,href:runsHref({...e,status:t}),"aria-current":e.status===t?`true`:void 0},r&&k(Icon,{name:r.icon}),r?.label??t??`all`,n>0&&k(`strong`,null,formatNumber(n)))}
function WorkflowFilter({filters:e,overview:t}){
let{route:n}=useLocation(),
r=t?.workflows??[],
i=t=>{
let[r,i]=t.split(`@`);
n(runsHref({...e,workflow:r,version:i?Number(i):void 0}))};
return k(`select`,{"aria-label":`Workflow`,value:[e.workflow,e.version].filter(Boolean).join(`@`),onChange:e=>i(e.currentTarget.value)},
k(`option`,{value:``},`All workflows`),[...new Set(r.map(e=>e.name))].map(e=>k(`optgroup`,{key:e,label:e},
k(`option`,{value:e},e,`, all versions`),r.filter(t=>t.name===e).map(({version:t,open_runs:n})=>k(`option`,{key:t,value:`${e}@${t}`},e,`@v`,t,`, `,formatNumber(n),` open`)))))}
// src/lib/stable-rows.ts
function keepInPlace(e,t){
let n=new Map(t.map(e=>[e.id,e])),
r=new Set(e.map(e=>e.id));
return{rows:e.map(e=>n.get(e.id)??e),hidden:t.filter(e=>!r.has(e.id)).length}}
// src/pages/runs.tsx
var PAGE_SIZES=[50,150,500],
STUCK_MAX=8;
function RunsPage(){
let e=filtersFrom(useLocation().query);
return k($,null,
k(PageHeader,{title:`Runs`},summaryOf$4(e)),
k(FilterBar,{filters:e,overview:useOverview().data}),
k(List,{key:runsHref(e),filters:e}),
k(BulkActions,{filters:e}))}
function summaryOf$4({status:e,workflow:t,version:n,attribute:r,find:i}){
let a=`runs`;
return t&&(a+=` of ${t}${n?`@v${n}`:``}`),r&&(a+=` with ${r}`),i&&(a+=` with “${i}” in the ID`),e===`stuck`?`Stuck ${a}`:e?`${capitalize(statusStyle(e).label)} ${a}, newest first`:`All ${a} · stuck first, then newest`}
function List({filters:e}){
let{find:t,status:n,...r}=e,
i=n===`stuck`,
a=i||!n,
[o,s]=d(t?500:50),
c=useRead(i?null:`/runs`,{...r,status:i?void 0:n,page_size:o,explain:!0},RUN_DETAILS),
l=useStuckRuns(e),
u=a?(l.data??[]).filter(e=>hasIdLike(e,t)):[],
f=new Set(u.map(e=>e.id)),
p=(c.data?.runs??[]).filter(e=>hasIdLike(e,t)&&!f.has(e.id)),
[m,h]=d(!1),
{rows:g,hidden:_}=useStableRows(p,m),
v=PAGE_SIZES.find(e=>e>o),
y=a&&!l.data&&!l.error;
return k(Loaded,{reading:i||y?l:c,what:`runs`},()=>k(`div`,{class:`sheet list`,onPointerEnter:e=>h(e.pointerType===`mouse`),onPointerLeave:()=>h(!1),onFocusCapture:()=>h(!0),onBlurCapture:()=>h(!1)},
k(`p`,{class:`newer`,"aria-live":`polite`},_>0&&k(Button,{onClick:()=>h(!1)},`Show `,plural(_,`newer run`))),u.length+g.length>0?k(RunTable,{caption:summaryOf$4(e),runs:[
{title:u.length>0&&k(StuckTitle,{filters:e,runs:u.length}),rows:i?u:u.slice(0,STUCK_MAX)},
{title:u.length>0&&g.length>0&&`Newest`,rows:g}]}):k(NoRuns,{filters:e}),c.data?.next_page_token&&k(`p`,{class:`more`},t?`Searched`:`Showing`,` the newest `,formatNumber(c.data.runs.length),` runs.`,` `,v?k(Button,{onClick:()=>s(v)},`Show more`):`Use filters or the full ID to find older ones.`)))}
function useStableRows(e,t){
let n=T(e);
return t&&n.current.length||(n.current=e),keepInPlace(n.current,e)}
function StuckTitle({filters:e,runs:t}){
let n=!e.status&&t>STUCK_MAX;
return k($,null,`Stuck runs`,` `,n&&k($,null,`(`,
k(`a`,{href:runsHref({...e,status:`stuck`})},`all `,t),`)`))}
function NoRuns({filters:e}){
return e.status===`stuck`?k(Empty,null,`No stuck runs.`):Object.values(e).some(Boolean)?k(Empty,null,`No runs match these filters. `,
k(`a`,{href:href(`/runs`)},`Show all runs`)):k(Empty,null,`No runs yet. Start one with `,
k(`code`,null,`holdfast run start WORKFLOW`),`.`)}
// src/pages/schedules.tsx
var COLUMNS=[
{name:`Status`,cell:e=>k(ScheduleStatus,{schedule:e})},
{name:`Schedule`,cell:({name:e})=>k(`a`,{class:`id`,"data-row":!0,href:scheduleHref(e)},e)},
{name:`Times`,kind:`long`,cell:timesOf},
{name:`Workflow`,cell:({workflow:e})=>k(`a`,{href:runsHref({workflow:e})},e)},numberColumn(`Waiting runs`,({waiting:e})=>e,`number wide`),
{name:`Next run`,kind:`number`,cell:({next:e})=>e[0]?k(Until,{at:e[0]}):`–`}];
function SchedulesPage(){
let e=useRead(`/schedules`,{},SCHEDULES);
return k($,null,
k(PageHeader,{title:`Schedules`},e.data&&summaryOf$3(e.data.schedules)),
k(`section`,{class:`sheet`},
k(Loaded,{reading:e,what:`schedules`},({schedules:e})=>k(Table,{caption:`Schedules`,columns:COLUMNS,rows:e,keyOf:e=>e.name,empty:`No schedules. A schedule starts runs at certain times.`}))),permits(`operator`)&&k(`p`,{class:`more`},
k(DialogButton,{dialog:k(ScheduleDialog,null)},`Add schedule…`)))}
function summaryOf$3(e){
let t=e.filter(e=>e.paused).length;
return joined([plural(e.length,`schedule`),t>0&&`${formatNumber(t)} paused`])}
function ScheduleStatus({schedule:{paused:e}}){
return e?k(Badge,{icon:`pause`,tone:`neutral`,label:`Paused`}):k(Badge,{label:`Active`})}
function ScheduleDialog(){
return k(Dialog,{title:`Add schedule`,action:`Save`,onSubmit:async e=>{
let t=textOf(e,`name`),
n=textOf(e,`input`),
r={name:t,workflow:textOf(e,`workflow`),input:n?typedJson(n):null,overlap:textOf(e,`overlap`),catch_up:textOf(e,`catch_up`)||null,...timingFrom(textOf(e,`times`),textOf(e,`zone`))};
return perform(`add schedule ${t}`,()=>change(`post`,`/schedules`,{},r),()=>`Added schedule ${t}.`).finally(refreshReads)}},
k(TextField,{name:`name`,label:`Name`,required:!0,hint:`The IDs of its runs begin with it.`}),
k(TextField,{name:`workflow`,label:`Workflow`,required:!0}),
k(JsonField,{name:`input`,label:`Input`,hint:`JSON. Optional.`}),
k(TextField,{name:`times`,label:`Times`,required:!0,hint:`Minute, hour, day of the month, month and day of the week, such as 0 9 * * MON-FRI. Or an interval, such as 15m.`}),
k(TextField,{name:`zone`,label:`Time zone`,defaultValue:Intl.DateTimeFormat().resolvedOptions().timeZone,hint:`Intervals ignore it.`}),
k(SelectField,{name:`overlap`,label:`While an earlier run is open`,options:Object.entries(OVERLAP_LABELS)}),
k(TextField,{name:`catch_up`,label:`Catch-up window`,hint:`How late a run may start, for example after a failure. 10m by default.`}))}
// src/pages/schedule.tsx
function SchedulePage(){
let e=useRoute().params.name?.trim()??``;
return k(ScheduleByName,{key:e,name:e})}
function ScheduleByName({name:e}){
let t=useRead(`/schedules/{name}`,{name:e},SCHEDULES);
return k(DetailPage,{id:e,summary:t.data&&summaryOf$2(t.data),reading:t,list:{path:`/schedules`,name:`Schedules`},alternative:k(`a`,{href:href(`/schedules`)},`Show all schedules`)},e=>k(ScheduleDetails,{schedule:e}))}
function summaryOf$2(e){
let{waiting:t,pause_reason:n}=e;
return joined([capitalize(timesOf(e)),n&&`paused: ${n}`,t>0&&`${plural(t,`run`)} waiting for an earlier one`])}
var RECENT_COLUMNS=[
{name:`Result`,cell:({outcome:e})=>e===`started`?k(Badge,{label:`Started`}):k(Badge,{icon:`cross`,tone:`neutral`,label:`Not started`})},
{name:`Run`,kind:`long`,cell:({run:e,outcome:t,superseded:n})=>t===`started`?k(RunLink,{id:e}):REASONS[n?`superseded`:t]},
{name:`Time`,kind:`number`,cell:({time:e})=>k(Ago,{at:e})}];
function ScheduleDetails({schedule:e}){
let{next:t,recent:n,input:r}=e;
return k($,null,
k(DetailHead,{facts:k(Facts,{schedule:e}),actions:k(Actions,{schedule:e})}),
k(`div`,{class:`columns even`},
k(Section,{title:`Last times`},
k(Table,{caption:`Last times`,columns:RECENT_COLUMNS,rows:n,keyOf:e=>n.indexOf(e),empty:`None of its times has passed yet.`})),
k(`div`,null,
k(Section,{title:`Next times`},t.length?k(`ul`,{class:`lines`},t.map(e=>k(`li`,{key:e},
k(`span`,{class:`code`},e),
k(Until,{at:e})))):k(`p`,{class:`empty`},`None while the schedule is paused.`)),
k(Section,{title:`Input`},
k(Payload,{value:r,what:`Input`})))))}
function Facts({schedule:e}){
let{workflow:t,overlap:n,catch_up:r,jitter:i,timeout:a}=e;
return k($,null,
k(ScheduleStatus,{schedule:e}),
k(`a`,{href:runsHref({workflow:t})},t),
k(`span`,null,`while a run is open: `,OVERLAP_LABELS[n].toLowerCase()),
k(`span`,null,`starts up to `,formatApiDuration(r),` late`),i&&k(`span`,null,`random delay up to `,formatApiDuration(i)),a&&k(`span`,null,`timeout `,formatApiDuration(a)),
k(CommonFacts,{of:e}))}
function changeSchedule(e,t,n){
return change(`post`,`/schedules/{name}/${t}`,{name:e},n)}
function startNow(e){
let t=new Date().toISOString();
perform(`start a run of ${e}`,()=>change(`post`,`/schedules/{name}/trigger`,{name:e},{at:t}),({runs:e})=>`Requested ${e[0]}.`).finally(refreshReads)}
function Actions({schedule:{name:e,paused:t}}){
return k($,null,
k(Button,{onClick:()=>startNow(e)},`Start run now`),
k(DialogButton,{dialog:k(PastTimesDialog,{name:e})},`Start past times…`),t?k(Button,{class:`primary`,onClick:()=>resume(e,changeSchedule)},`Resume`):k(Button,{onClick:()=>pause(e,changeSchedule)},`Pause`),
k(DialogButton,{dialog:k(DeleteDialog,{name:e})},`Delete…`))}
function PastTimesDialog({name:e}){
let[t,n]=d(),
r=async r=>{
let i=e=>new Date(textOf(r,e)).toISOString(),
a={from:i(`from`),to:i(`to`)},
o=t=>change(`post`,`/schedules/{name}/backfill`,{name:e},{...a,dry_run:t});
return t?perform(`start past times of ${e}`,()=>o(!1),()=>`Requested ${plural(t.length,`run`)}.`).finally(refreshReads):(await perform(`find past times of ${e}`,async()=>{
let{runs:e,existing:t}=await o(!0),
r=e.filter(e=>!t.some(({id:t})=>t===e));
return r.length&&n(r),r.length},e=>`${plural(e,`run`)} to start`),!1)},
i=()=>n(void 0);
return k(Dialog,{title:`Start past times of ${e}`,action:t?`Start ${plural(t.length,`run`)}`:`Find runs`,onSubmit:r},
k(`p`,null,`Each time in this range starts a run, unless it has one. At most 1,000 runs.`),
k(TextField,{name:`from`,label:`From`,type:`datetime-local`,required:!0,onInput:i}),
k(TextField,{name:`to`,label:`To`,type:`datetime-local`,required:!0,onInput:i,hint:t?`First run: ${t[0]}. Last run: ${t.at(-1)}.`:`On the clock of this computer.`}))}
function DeleteDialog({name:e}){
let{route:t}=useLocation();
return k(Dialog,{title:`Delete ${e}?`,action:`Delete`,isDangerous:!0,onSubmit:async()=>{
let n=await perform(`delete ${e}`,()=>change(`delete`,`/schedules/{name}`,{name:e}),()=>`Deleted schedule ${e}.`);
return n&&t(href(`/schedules`)),n}},
k(`p`,null,`It starts no more runs, and drops those that wait for an earlier one. Open runs continue.`))}
// src/pages/sign-in.tsx
function SignInPage(){
let e=T(null),
[t,n]=d(sessionState.peek().ended??``),
[r,i]=d(!1);
return A(()=>{
document.title=`Sign in · Holdfast`,e.current?.querySelector(`input`)?.focus(),restoreSession()},[]),k(`main`,{class:`sign-in`},
k(`form`,{ref:e,onSubmit:async e=>{
e.preventDefault(),i(!0);
try{
await signIn(textOf(new FormData(e.target),`key`))}catch(e){
n(e.message)}
i(!1)}},
k(`h1`,{class:`brand`},
k(Brand,null)),
k(TextField,{name:`key`,label:`API key`,hint:`It begins with hf_. An admin creates one with: holdfast key create`,type:`password`,autocomplete:`current-password`,required:!0}),
k(`div`,{class:`buttons`},
k(`button`,{type:`submit`,class:`primary`,disabled:r},r?`Signing in…`:`Sign in`)),t&&k(`p`,{class:`error`,role:`alert`},t)))}
// src/pages/workers.tsx
var INTERVAL_MS$1=3e3,
WORK_LABELS={run:`running workflow code of`,step:`running a step of`,undo:`undoing a step of`},
QUEUE_COLUMNS=[
{name:`Queue`,cell:e=>e.name},numberColumn(`Waiting`,e=>e.depth),
{name:`Longest wait`,kind:`number`,cell:({oldest_ready:e})=>e?k(Duration,{from:e}):`–`},
{name:`Workers`,kind:`number`,cell:({workers:e})=>e||k(Badge,{icon:`alert`,tone:`attention`,label:`No worker`})},numberColumn(`Slots`,e=>e.slots)],
WORKER_COLUMNS=[
{name:`Status`,cell:e=>k(WorkerStatus,{worker:e})},
{name:`Worker`,kind:`whole`,cell:({name:e,queue:t})=>k($,null,e,
k(`p`,{class:`faint`},`queue `,t))},
{name:`Workflows and steps`,kind:`long`,cell:({workflows:e,steps:t})=>k($,null,e.map(({name:e,version:t})=>`${e}@v${t}`).join(`, `),
k(`p`,{class:`faint`},t.join(`, `)))},
{name:`In use`,cell:e=>k($,null,
k(CurrentWork,{worker:e}),e.connected&&!e.leaving&&permits(`admin`)&&k(DrainButton,{worker:e}))},
{name:`Last heartbeat`,kind:`number wide`,cell:({last_beat:e})=>k(OrUnknown,null,e&&k(Ago,{at:e}))},
{name:`Connected`,kind:`number`,cell:e=>k(Ago,{at:e.since})}];
function WorkersPage(){
let e={on:isWorkerChange,everyMs:INTERVAL_MS$1},
t=useRead(`/workers`,{},e),
n=useRead(`/queues`,{},e);
return k($,null,
k(PageHeader,{title:`Workers`},t.data&&n.data&&summaryOf$1(t.data.workers,n.data.queues)),
k(Section,{title:`Queues`},
k(Loaded,{reading:n,what:`queues`},({queues:e})=>k(Table,{caption:`Queues`,columns:[...QUEUE_COLUMNS,...partitionColumn(e)],rows:e,keyOf:e=>`${e.partition} ${e.name}`,empty:`No queues yet. They appear when a worker connects.`}))),
k(Section,{title:`Workers`},
k(Loaded,{reading:t,what:`workers`},({workers:e})=>k(Table,{caption:`Workers`,columns:[...WORKER_COLUMNS,...partitionColumn(e)],rows:e,keyOf:e=>`${e.partition} ${e.session}`,empty:`No workers connected. Runs are kept, and continue when a worker connects.`}))))}
function summaryOf$1(e,t){
let n=t.filter(e=>e.workers===0&&toNumber(e.depth)>0);
if(n.length)return`Work is waiting on queue ${listOf(n.map(e=>e.name))}, but there is no worker`;
let r=new Set(e.filter(e=>e.connected).map(e=>e.process)).size,
i=sum(t.map(e=>toNumber(e.depth)));
return`${plural(r,`worker`)} connected · ${formatNumber(i)} queued`}
function WorkerStatus({worker:e}){
return e.leaving?k(Badge,{icon:`pause`,tone:`neutral`,label:`Draining`}):e.connected?k(Badge,{label:`Connected`}):k(Badge,{icon:`alert`,tone:`error`,label:`Disconnected`})}
function CurrentWork({worker:{holding:e,slots:t,holds:n}}){
let r=`${e} / ${plural(t,`slot`)}`;
return e?k(`details`,null,
k(`summary`,null,r),
k(`ul`,null,n.map(e=>k(`li`,{key:e.fence},WORK_LABELS[e.kind],` `,
k(RunLink,{id:e.run_id}))),e>n.length&&k(`li`,null,formatNumber(e-n.length),` more`))):k(`span`,{class:`faint`},r)}
function DrainButton({worker:{name:e,process:t}}){
return k(DialogButton,{dialog:k(Dialog,{title:`Drain ${e}?`,action:`Drain`,isDangerous:!0,onSubmit:()=>perform(`drain ${e}`,()=>change(`post`,`/workers/{id}/drain`,{id:t}),()=>`Draining ${e}. It finishes its work, then exits.`)},
k(`p`,null,`The worker finishes its current work, accepts nothing new, and then exits.`))},`Drain…`)}
// src/pages/workflows.tsx
var INTERVAL_MS=5e3;
function WorkflowsPage(){
let e=useRead(`/workflows`,{},{on:e=>isRunChange(e)||isWorkerChange(e),everyMs:INTERVAL_MS});
return k($,null,
k(PageHeader,{title:`Workflows`},e.data&&summaryOf(e.data.workflows)),
k(`section`,{class:`sheet`},
k(Loaded,{reading:e,what:`workflows`},e=>{
let t=versionsOf(e.workflows);
return k(Table,{caption:`Workflow versions`,columns:columnsFor(t),rows:t,keyOf:({partition:e,name:t,version:n})=>`${e} ${t} ${n}`,empty:`No workflows yet. They appear when a worker registers them.`})})))}
function summaryOf(e){
let t=versionsOf(e).filter(e=>e.stranded),
n=[...new Set(t.map(({name:e,version:t})=>`${e}@v${t}`))];
if(n.length)return`${listOf(n)}: open runs but no worker`;
let r=new Set(e.map(e=>e.name)).size;
return`${plural(r,`workflow`)} · every version with open runs has a worker`}
function versionsOf(e){
return e.flatMap(({versions:e,...t})=>e.toReversed().map(e=>({...t,...e})))}
function makeDefault({name:e,current:t},n){
perform(`change the default version of ${e}`,()=>change(`put`,`/workflows/{name}`,{name:e},{current:n}),()=>`New runs of ${e} use v${n}.`,{label:`Revert to v${t}`,run:()=>makeDefault({name:e,current:n},t)}).finally(refreshReads)}
function columnsFor(e){
return[
{name:`Status`,cell:e=>k(VersionStatus,{version:e})},
{name:`Version`,cell:({name:e,version:t})=>`${e}@v${t}`},...partitionColumn(e),
{name:`Queue`,kind:`long`,cell:e=>e.queue},
{name:`Open runs`,kind:`number`,cell:({name:e,version:t,open_runs:n})=>k(`a`,{"data-row":!0,href:runsHref({workflow:e,version:t})},formatNumber(n))},
{name:`New runs`,cell:e=>k($,null,newRunsOf(e),` `,e.current!==e.version&&permits(`admin`)&&k(Button,{onClick:()=>makeDefault(e,e.version)},`Make default`))}]}
function VersionStatus({version:{stranded:e,served:t}}){
return e?k(Badge,{icon:`alert`,tone:`attention`,label:`No worker`}):t?k(Badge,{label:`Active`}):k(Badge,{icon:`hourglass`,tone:`neutral`,label:`Inactive`})}
// src/app.tsx
function App(){
return needsSignIn.value?k($,null,
k(SignInPage,null),
k(Notices,null)):k(LocationProvider,null,
k(Button,{class:`skip`,onClick:()=>document.getElementById(`main`)?.focus()},`Skip to content`),
k(Sidebar,null),
k(`main`,{id:`main`,tabIndex:-1},
k(Router,null,
k(Route,{path:href(`/`),component:OverviewPage}),
k(Route,{path:href(`/runs`),component:RunsPage}),
k(Route,{path:href(`/runs/:id`),component:RunPage}),
k(Route,{path:href(`/waits`),component:InboxPage}),
k(Route,{path:href(`/errors`),component:ErrorsPage}),
k(Route,{path:href(`/workers`),component:WorkersPage}),
k(Route,{path:href(`/limits`),component:LimitsPage}),
k(Route,{path:href(`/schedules`),component:SchedulesPage}),
k(Route,{path:href(`/schedules/:name`),component:SchedulePage}),
k(Route,{path:href(`/workflows`),component:WorkflowsPage}),
k(Route,{path:href(`/cluster`),component:ClusterPage}),
k(Route,{default:!0,component:NotFoundPage}))),
k(Notices,null),
k(Shortcuts,null))}
function Sidebar(){
let e=pathOf(useLocation().path);
return k(`header`,{class:`side`},
k(`a`,{class:`brand`,href:href(`/`)},
k(Brand,null)),
k(Search,null),
k(`nav`,{"aria-label":`Pages`},
k(`ul`,null,PAGES.map(t=>k(MenuItem,{key:t.path,page:t,isCurrent:e===t.path||e.startsWith(`${t.path}/`)})))),
k(`div`,{class:`foot`},
k(ConnectionStatus,null),
k(Account,null),
k(ThemeButton,null),
k(Button,{class:`quiet`,onClick:()=>isHelpOpen.value=!0},`Keyboard`)))}
function MenuItem({page:{name:e,path:t},isCurrent:n}){
let r=T(null);
return A(()=>{
n&&r.current?.scrollIntoView({block:`nearest`,inline:`center`})},[n]),k(`li`,null,
k(`a`,{ref:r,href:href(t),"aria-current":n?`page`:void 0},e,t===`/waits`&&k(AttentionCount,null)))}
function AttentionCount(){
let{count:e}=useAttention();
return e===`0`?null:k($,null,` `,
k(`span`,{class:`menu-count`},e,
k(`span`,{class:`hidden`},` need attention`)))}
// src/main.tsx
restoreSession().then(()=>{
startEvents(),startDiscovery(),Q(k(App,null),document.body)});
