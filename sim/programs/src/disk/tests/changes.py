# Changes files in every way that a program can, a few hundred times, by chance that is the same every time.
import os, random, shutil
random.seed(5); root='/data'; os.makedirs(root,exist_ok=True)
def pick(kind):
    c=[]
    for d,ds,fs in os.walk(root):
        if kind=='d': c.append(d)
        else: c+= [os.path.join(d,f) for f in fs]
    return random.choice(c) if c else None
for n in range(400):
    op=random.randrange(14); d=pick('d'); f=pick('f'); new=os.path.join(d,'n%d'%random.randrange(40))
    try:
        if op<3: open(new,'wb').write(os.urandom(random.randrange(9000)))
        elif op==3: open(f,'ab').write(b'append'*random.randrange(50))
        elif op==4:
            with open(f,'r+b') as o: o.seek(random.randrange(5000)); o.write(b'X'*random.randrange(3000))
        elif op==5: os.truncate(f,random.randrange(8000))
        elif op==6: os.mkdir(new)
        elif op==7: os.rename(f,new)
        elif op==8: os.rename(d,new)
        elif op==9: os.unlink(f)
        elif op==10: os.link(f,new)
        elif op==11: os.symlink('n%d'%random.randrange(40),new)
        elif op==12: os.chmod(f,random.choice([0o600,0o644,0o755]))
        elif op==13 and random.random()<.05 and d!=root: shutil.rmtree(d)
        elif op==13:
            fd=os.open(f,os.O_RDWR|os.O_APPEND); os.writev(fd,[b'ab',b'',b'cde'*100]); os.pwrite(fd,b'zz',3); os.ftruncate(fd,os.fstat(fd).st_size+5); os.posix_fallocate(fd,0,random.randrange(1,9999)); os.close(fd)
    except (OSError,TypeError) as e: 
        if not isinstance(e,(FileExistsError,FileNotFoundError,IsADirectoryError,NotADirectoryError,TypeError)) and e.errno not in (22,39,40,16): print(op,e)
print(sum(len(f) for _,_,f in os.walk(root)))
